package foreground

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/progress"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Follow shows the progress of an operation that another process runs. It returns nil if it succeeds.
func (c Console) Follow(ctx context.Context, look runop.Look, cluster, name, digest string) error {
	waiting, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	start := c.Clock.Now()
	last := status.ClusterStatus{Name: cluster}
	var absence AgentAbsence
	warn := func(text string) { fmt.Fprintln(c.Err, printable.Text(text)) }
	watch := func(ctx context.Context) (*status.ClusterStatus, error) {
		status, err := look(ctx)
		if err == nil {
			last = *status
			if gone := unattended(status, digest, c.Clock.Since(start)); gone != nil {
				giveUp(gone)
			} else if text := absence.Notice(status); text != "" {
				warn(text)
			}
		}
		return status, err
	}
	follower := runop.Follower{Look: watch, Clock: c.Clock, Say: func(at time.Time, text string) {
		fmt.Fprintf(c.Out, "%s  %s\n", at.UTC().Format(time.RFC3339), printable.Text(text))
	}}
	stop := func() {}
	if !c.Verbose {
		var display *progress.Display
		display, stop = c.StartDisplay(c.Out)
		d := progress.NewClusterDisplay(display, c.Clock, progress.Tracker{Only: []string{digest}})
		warn = d.Fail
		follower.Look, follower.Say = following(d, watch, cluster, digest)
	}
	op, err := follower.Follow(waiting, digest)
	stop()
	switch {
	case err != nil && ctx.Err() == nil:
		return context.Cause(waiting)
	case err != nil:
		hint := "to follow it again, run 'ichor operation get " + name + " --follow'"
		for _, open := range openOperations(last.Operations, []signedOperation{{name, digest}}) {
			if open.Name == name {
				hint += "; " + howToCancel(open)
			}
		}
		return failure.New(fmt.Errorf("stopped following %s; that does not cancel it", name), hint)
	}
	return endOfOperation(last, *op, nil, "")
}

// following returns what a follower needs to show an operation. Its messages matter only while the
// status lacks the operation.
func following(d *progress.ClusterDisplay, look runop.Look, cluster, digest string) (runop.Look, func(time.Time, string)) {
	unseen, failure := false, ""
	observe := func(ctx context.Context) (*status.ClusterStatus, error) {
		current, err := look(ctx)
		if unseen = false; err != nil {
			if failure != err.Error() && ctx.Err() == nil {
				d.Fail("cannot read the status, and will try again: " + err.Error())
			}
			failure = err.Error()
			return nil, err
		}
		failure = ""
		if unseen = !slices.ContainsFunc(current.Operations, func(op status.OperationStatus) bool { return op.Digest == digest }); !unseen {
			d.Observe(*current, time.Time{})
		}
		return current, nil
	}
	return observe, func(_ time.Time, text string) {
		if unseen {
			d.Wait(cluster, text, time.Time{})
		}
	}
}

// unattended returns an error if an operation needs more work, and no process is left to do it.
func unattended(c *status.ClusterStatus, digest string, waited time.Duration) error {
	if slices.ContainsFunc(c.Operations, func(op status.OperationStatus) bool {
		return op.Digest == digest && op.Phase != string(clusterstate.OperationPending) && op.Phase != string(clusterstate.OperationRunning)
	}) {
		return nil
	}
	hasNoState := c.Freshness == nil && c.ID == ""
	if hasNoState && waited >= agentGrace || runsOnlyHere(c.Freshness) {
		return &WaitError{Err: fmt.Errorf("%w, so the operation waits", ErrAgentGone), Hint: "run 'ichor apply'"}
	}
	return AgentGone(c, waited)
}

// runsOnlyHere reports whether only a command on this computer can continue the work. f may be nil.
func runsOnlyHere(f *status.Freshness) bool { return f != nil && f.Agentless && !f.Shared }

const (
	// An agent counts as gone after this long without a heartbeat. One inside the cluster may be
	// rebooting with its machine, and 'agent --once' runs from a scheduler.
	agentGrace       = 5 * time.Minute
	hostedAgentGrace = 20 * time.Minute
	onceGrace        = time.Hour
	// startGrace lets an agent that was started just before a command take its lease.
	startGrace = 2 * statefile.LeaseTTL
)

// ErrAgentGone ends the wait for an agent that has stopped.
var ErrAgentGone = errors.New("no agent is running")

// AgentGone returns an [ErrAgentGone] if a command that has waited so long should stop waiting for an agent.
func AgentGone(c *status.ClusterStatus, waited time.Duration) error {
	f := c.Freshness
	hasStopped := f != nil && !f.Running && f.ConfirmedAt != ""
	if !hasStopped || c.Reason == "NoCluster" {
		return nil
	}
	grace := agentGrace
	switch {
	case f.Agentless: // The next run may be a CI job that has not started yet.
		if waited < onceGrace {
			return nil
		}
	case f.HostsAgent:
		grace = hostedAgentGrace
	case f.Once:
		grace = onceGrace
	}
	mayReturn := waited < startGrace || time.Duration(f.AgeSeconds)*time.Second < grace
	if runsOnlyHere(f) || mayReturn {
		return nil
	}
	return &WaitError{Err: fmt.Errorf("%w for %s; the last one was seen at %s", ErrAgentGone, c.Name, f.ConfirmedAt),
		Hint: "start the agent, or run 'ichor apply' in its place"}
}

// AgentAbsence tells a waiting user that the agent has stopped. The zero value is ready to use.
type AgentAbsence struct{ told map[string]bool }

// Notice returns a message once each time that a cluster's agent stops, and otherwise "".
func (a *AgentAbsence) Notice(c *status.ClusterStatus) string {
	f := c.Freshness
	absent := f != nil && f.AgentStopped && c.Reason != "NoCluster"
	if a.told == nil {
		a.told = map[string]bool{}
	}
	told := a.told[c.Name]
	a.told[c.Name] = absent
	if !absent || told {
		return ""
	}
	// A standby or a restarted agent does not show in the state before it has the lease.
	return fmt.Sprintf("no agent is active for %s; this command waits for one to start or take over", c.Name)
}
