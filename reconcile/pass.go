package reconcile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"strings"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

// problem is why a cluster can't be worked on in this pass: a reason and a sentence. It stands in the log and the status, and in
// the state where that can be written.
type problem struct {
	Reason string
	Err    error
}

func (p *problem) Error() string { return p.Err.Error() }
func (p *problem) Unwrap() error { return p.Err }

func trouble(reason string, format string, args ...any) error {
	return &problem{Reason: reason, Err: fmt.Errorf(format, args...)}
}

// errFromMemory says that something is to be done, and that what is known of the state isn't fresh enough for it.
var errFromMemory = errors.New("the state must be read first")

// pass looks at one cluster once, decides, and does what is due. It returns how soon the next pass should come. Where the last pass found
// nothing to do, the state isn't read again at once, since reads are paid for: what is remembered of it serves to see that there still is
// nothing. As soon as there is something, the pass is made anew with the state as it is in the store.
func (w *worker) pass(ctx context.Context) (time.Duration, error) {
	wait, err := w.passWith(ctx, w.rested())
	if errors.Is(err, errFromMemory) {
		wait, err = w.passWith(ctx, false)
	}
	if err != nil { // the next pass may meet it too, and asks machines and store again
		wait = max(wait, w.agent.timing.Busy)
	}
	return wait, err
}

// rested says whether the last pass found nothing to do, a moment ago.
func (w *worker) rested() bool {
	age := w.agent.clock.Since(w.readAt)
	return w.idle && age >= 0 && age < w.agent.timing.Reread
}

// passWith makes a pass with the state as it is in the store, or as it is remembered; errFromMemory then says that this isn't enough.
func (w *worker) passWith(ctx context.Context, remembered bool) (time.Duration, error) {
	w.idle = false
	head, gitProblem := w.agent.head()
	if head == nil {
		return w.agent.timing.Busy, trouble("GitUnavailable", "no revision of the repository is available yet: %s", cmp.Or(gitProblem, "it is being fetched"))
	}
	if err := w.open(ctx, head); err != nil {
		return w.agent.timing.Busy, err
	}
	state, err := w.ownOr(ctx, remembered)
	if err != nil {
		return w.agent.timing.Busy, err
	}
	plan, in, err := w.plan(ctx, state, state, head, gitProblem)
	if err == nil && w.folded.outdatedBy(plan.Next) {
		// A commit was validated against stored versions, and the nodes now report others.
		plan, in, err = w.plan(ctx, state, plan.Next, head, gitProblem)
	}
	if err != nil {
		return w.agent.timing.Busy, err
	}
	desired := in.Cluster
	w.reportForcePush(state, plan.Next)
	redactMessages(plan.Next, w.agent.scrubber) // before comparing: the stored messages are redacted
	idle := core.Idle(plan, state)
	if remembered && !idle {
		return 0, errFromMemory
	}
	w.say(plan, in)
	if err := w.store(ctx, state, plan); err != nil {
		return w.agent.timing.Busy, err
	}
	w.noteObserved(&in)
	w.stored = w.compared
	if err := w.startJobs(ctx, plan, in); err != nil {
		return w.agent.timing.Busy, err
	}
	for _, digest := range plan.Judged {
		w.judged[digest] = true
	}
	maps.Copy(w.refused.by, plan.Refused)
	w.tend(ctx, desired, plan, in)
	if settled, err := w.beginOperations(ctx, plan); err != nil || settled {
		return 0, err
	}
	w.restore(ctx, desired, plan.Restore, in)
	acted, err := w.act(ctx, desired, plan, in)
	switch {
	case err != nil:
		return w.agent.timing.Busy, err
	case acted:
		return 0, nil
	case plan.Busy:
		return w.agent.timing.Busy, nil
	}
	w.idle = idle
	if plan.Held {
		return min(w.agent.timing.Held, w.agent.timing.Steady), nil
	}
	return w.agent.timing.Steady, nil
}

// plan selects the revision, validating commits against the evidence in latest, and decides.
func (w *worker) plan(ctx context.Context, state, latest *statefile.State, head *gitsource.Revision, gitProblem string) (Plan, core.Input, error) {
	if err := w.selectRevision(ctx, state, latest, head); err != nil {
		return Plan{}, core.Input{}, err
	}
	desired, next, err := w.desired(ctx, state, head, gitProblem)
	if err != nil {
		return Plan{}, core.Input{}, err
	}
	return w.decide(ctx, desired, state, next, w.operations(ctx, desired, state, head, gitProblem))
}

// open makes the handles on the cluster's nodes and state once the secrets bundle can be opened, and again when it changed.
// Where it can't, a newer revision may hold one that can: the next pass does not insist on this one.
func (w *worker) open(ctx context.Context, head *gitsource.Revision) error {
	f, err := w.standing(ctx, head)
	if err == nil {
		err = w.openBundle(f)
	}
	if why := new(problem); w.good == nil && errors.As(err, &why) && why.Reason == "SecretsUnreadable" {
		// A commit with a broken bundle is refused, and a restart must not change that.
		if last, missing := w.agent.source.LastGood(); missing == nil && w.openBundle(w.agent.history.load(last)) == nil {
			w.earlier, err = why.Error(), nil
		}
	}
	if err != nil {
		w.good = nil
	}
	return err
}

// standing is the revision that the bundle is read from: the one the cluster is on, else the newest where that is legal, else
// the last that was, else the newest one before it that is. From that last one no state is made: it may be older than what the cluster is on.
func (w *worker) standing(ctx context.Context, head *gitsource.Revision) (*fleetAt, error) {
	if w.good != nil {
		return w.good, nil
	}
	now := w.agent.clock.Now()
	w.earlier = ""
	result := w.agent.history.start(w.name, head, now)
	if result.good != nil && result.good.cluster(w.name).Object != nil {
		return result.good, nil
	}
	if last, err := w.agent.source.LastGood(); err == nil {
		if f := w.agent.history.load(last); f.cluster(w.name).Object != nil {
			return f, nil
		}
	}
	if len(result.refused) > 0 {
		// The state, where there is one, says what the cluster is on; to open it takes no more than a bundle of this cluster.
		var found *fleetAt
		_, err := w.agent.history.newestThat(head, func(r *gitsource.Revision) bool {
			if w.agent.history.commits.unsigned(r, now) != "" {
				return false // what nobody signed isn't even read
			}
			f := w.agent.history.start(w.name, r, now).good
			if f == nil || f.fleet.Cluster(w.name) == nil {
				return false
			}
			found = f
			return true
		})
		if err == nil {
			w.earlier = fmt.Sprintf("commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(result.refused, "; "))
			return found, nil
		}
		return nil, trouble("RevisionRefused", "commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(result.refused, "; "))
	}
	return nil, trouble("NoCluster", "commit %.12s has no TalosCluster %s", head.Commit, w.name)
}

// deferral is a machine whose first config could not be sent: it is left out until a moment, so that the others go on.
type deferral struct {
	why   string
	until time.Time
}

func (w *worker) stillDeferred() map[string]string {
	left := map[string]string{}
	for name, d := range w.deferred {
		if w.agent.clock.Now().Before(d.until) {
			left[name] = d.why
		} else {
			delete(w.deferred, name)
		}
	}
	return left
}

func (w *worker) listBackups(ctx context.Context, desired Cluster) Listing {
	if w.agent.backups == nil {
		return Listing{}
	}
	owner, err := w.owner()
	listing := w.agent.backups.list(ctx, w.good.fleet, desired.Backups, owner, err)
	for name, problem := range listing.Problem {
		listing.Problem[name] = w.agent.scrubber.Text(problem)
	}
	return listing
}

// store writes the decided state where it differs from the one that was read. A pass that changes nothing writes nothing.
func (w *worker) store(ctx context.Context, state *statefile.State, plan Plan) error {
	if core.SameState(state, plan.Next) {
		return nil
	}
	var events []statefile.Event
	if plan.Resolved != nil {
		events = append(events, statefile.Event{Action: "Resolved", Machine: plan.Resolved.Intent.Machine, Operation: plan.Resolved.Intent.Operation, Message: plan.Resolved.Outcome,
			Details: map[string]string{"call": plan.Resolved.Intent.Action, "nonce": plan.Resolved.Intent.Nonce}})
	}
	if state.Origin != plan.Next.Origin {
		events = append(events, statefile.Event{Action: "OriginDecided", Message: string(plan.Next.Origin)})
	}
	if plan.Next.Bootstrap != nil && plan.Next.Bootstrap.Adopted && state.Bootstrap == nil {
		events = append(events, statefile.Event{Action: "EtcdAdopted", Machine: plan.Next.Bootstrap.Machine,
			Message: "found an existing etcd; the cluster will not be bootstrapped"})
	}
	events = append(events, operationEvents(state, plan.Next)...)
	next := core.CloneState(plan.Next)
	reconciled(state, next, core.Stamp(w.agent.clock.Now()))
	err := w.state.Swap(ctx, func(s *statefile.State) error {
		if !core.SameState(s, state) {
			return core.ErrStale
		}
		audit, latest, writer, backups := s.Audit, s.Latest, s.Writer, s.Backups
		keep := core.CloneState(next)
		*s = *keep
		s.Audit, s.Latest, s.Writer, s.Backups = audit, latest, writer, backups
		for _, order := range plan.Backups {
			if err := core.RecordBackupOrder(order, s); err != nil {
				return err
			}
		}
		return nil
	}, events...)
	if err != nil {
		return w.fenced(err)
	}
	return nil
}

// reconciled stamps machines that became Ready, or whose entry changes anyway: a pass that finds nothing new writes nothing.
func reconciled(before, next *statefile.State, now time.Time) {
	for name, m := range next.Machines {
		if m.Ready.Status && (before.Machines[name] == nil || !reflect.DeepEqual(before.Machines[name], m)) {
			m.LastReconciled = now
		}
	}
}
