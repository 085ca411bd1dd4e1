package runop

import (
	"context"
	"fmt"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
)

// followEvery is how often is looked how an operation stands.
const followEvery = 2 * time.Second

// Look returns a cluster's status, from the state or from an agent.
type Look func(ctx context.Context) (*status.ClusterStatus, error)

// Follower reports an operation's progress.
type Follower struct {
	Look  Look
	Clock clock.WithTicker
	// Say receives each progress line with the time of its event.
	Say func(at time.Time, text string)
}

// followed is what was said of an operation.
type followed struct {
	seen                 bool
	steps                int
	phase, step, message string
	waits, trouble       string
}

// Follow polls the operation with the given digest and reports changes until it has ended, is
// paused or has shut down its machine. It returns an error only if ctx is done.
func (f Follower) Follow(ctx context.Context, digest string) (*status.OperationStatus, error) {
	ticker := f.Clock.NewTicker(followEvery)
	defer ticker.Stop()
	told := &followed{}
	for {
		status, err := f.Look(ctx)
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			f.once(&told.trouble, err.Error())
		default:
			told.trouble = ""
			if op := f.tell(told, status, digest); op != nil {
				return op, nil
			}
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-ticker.C():
		}
	}
}

// once says a sentence unless it was the last of its kind.
func (f Follower) once(last *string, text string) {
	if *last != text && text != "" {
		f.Say(f.Clock.Now(), text)
	}
	*last = text
}

// tell says what is new, and gives the operation where nothing more happens by itself.
func (f Follower) tell(told *followed, status *status.ClusterStatus, digest string) *status.OperationStatus {
	op := find(status, digest)
	if op == nil {
		f.once(&told.waits, unseen(status))
		return nil
	}
	phase := clusterstate.OperationPhase(op.Phase)
	runs := phase == clusterstate.OperationRunning
	for n, step := range op.Steps {
		// The last step of what runs is in its sentence.
		if n >= told.steps && (n < len(op.Steps)-1 || !runs || step.Name != op.Step) {
			f.Say(timeOf(step.At, f.Clock), "step: "+clusterstate.StepName(step.Name))
		}
	}
	changed := !told.seen || op.Phase != told.phase || op.Step != told.step || op.Message != told.message
	if changed {
		at := f.Clock.Now()
		if n := len(op.Steps); n > told.steps && runs {
			at = timeOf(op.Steps[n-1].At, f.Clock)
		}
		f.Say(at, Sentence(*op))
	}
	told.seen, told.steps, told.phase, told.step, told.message = true, len(op.Steps), op.Phase, op.Step, op.Message
	if phase.Over() || phase == clusterstate.OperationPaused || phase == clusterstate.OperationShutDown {
		return op
	}
	return nil
}

func timeOf(text string, clk clock.PassiveClock) time.Time {
	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return at
	}
	return clk.Now()
}

// find gives the operation with a digest, or nil.
func find(current *status.ClusterStatus, digest string) *status.OperationStatus {
	return xslices.Find(current.Operations, func(op status.OperationStatus) bool { return op.Digest == digest })
}

// unseen says why an operation may not be there yet.
func unseen(status *status.ClusterStatus) string {
	const waits = "no agent has seen the operation yet"
	switch {
	case status.WhyNoAdmission() != "":
		return waits + ": " + status.WhyNoAdmission()
	case status.Revision.Problem != "":
		return fmt.Sprintf("%s: cannot read the repository: %s", waits, status.Revision.Problem)
	case status.Revision.Observed != "":
		return fmt.Sprintf("%s; the newest observed commit is %.12s", waits, status.Revision.Observed)
	}
	return waits
}

// Sentence returns a one-line summary of an operation's status.
func Sentence(op status.OperationStatus) string {
	text := op.Phase
	if op.Step != "" && !clusterstate.OperationPhase(op.Phase).Over() {
		text += " (" + clusterstate.StepName(op.Step) + ")"
	}
	why := op.Message
	if op.FailureReason != "" && op.FailureReason != op.Message {
		why = op.FailureReason
		if op.Phase == string(clusterstate.OperationRefused) && op.Message != "" {
			why = op.FailureReason + ": " + op.Message
		}
	}
	if why != "" {
		text += ": " + why
	}
	return text
}
