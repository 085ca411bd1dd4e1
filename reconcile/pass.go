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
	"ichor.maesh.dev/reconcile/internal/events"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/statefile"
)

// problem is why a pass cannot reconcile a cluster. It appears in the log and the status, and in
// the state if that can be written.
type problem struct {
	Reason string
	Err    error
}

func (p *problem) Error() string { return p.Err.Error() }
func (p *problem) Unwrap() error { return p.Err }

func trouble(reason string, format string, args ...any) error {
	return &problem{Reason: reason, Err: fmt.Errorf(format, args...)}
}

// errCachedState means that there is work to do, which needs a fresh read of the state.
var errCachedState = errors.New("the state must be read first")

// pass observes the cluster, decides and acts. It returns the delay until the next pass. State reads
// cost money, so a recently idle cluster uses the cached state, and repeats the pass with a fresh
// one if it finds work.
func (w *worker) pass(ctx context.Context) (time.Duration, error) {
	wait, err := w.passWith(ctx, w.recentlyIdle())
	if errors.Is(err, errCachedState) {
		wait, err = w.passWith(ctx, false)
	}
	if err != nil { // Back off: the next pass may fail too.
		wait = max(wait, w.agent.timing.Busy)
	}
	return wait, err
}

// recentlyIdle reports whether the last pass was idle and the cached state is still fresh.
func (w *worker) recentlyIdle() bool {
	age := w.agent.clock.Since(w.readAt)
	return w.idle && age >= 0 && age < w.agent.timing.Reread
}

// passWith makes a pass with the stored or the cached state. With the latter it returns
// errCachedState instead of acting.
func (w *worker) passWith(ctx context.Context, cached bool) (time.Duration, error) {
	w.idle = false
	head, gitProblem := w.head()
	if head == nil {
		return w.agent.timing.Busy, trouble("GitUnavailable", "no revision of the repository is available yet: %s", cmp.Or(gitProblem, "it is being fetched"))
	}
	if err := w.open(ctx, head); err != nil {
		return w.agent.timing.Busy, err
	}
	state, err := w.ownOr(ctx, cached)
	if err != nil {
		return w.agent.timing.Busy, err
	}
	plan, in, err := w.plan(ctx, state, state, head, gitProblem)
	if err == nil && w.selection.OutdatedBy(state, plan.Next) {
		// A commit was validated against stored versions, and the nodes now report others.
		plan, in, err = w.plan(ctx, state, plan.Next, head, gitProblem)
	}
	if err != nil {
		return w.agent.timing.Busy, err
	}
	desired := in.Cluster
	w.reportForcePush(state, plan.Next)
	w.markStalls(state, plan, in)
	redactMessages(plan.Next, w.agent.scrubber) // before comparing: the stored messages are redacted
	w.skipRevisionWrite(state, plan)
	idle := core.Idle(plan, state)
	if cached && !idle {
		return 0, errCachedState
	}
	if err := w.store(ctx, state, plan); err != nil {
		return w.agent.timing.Busy, err
	}
	if !idle && len(plan.Actions) == 0 {
		// Start new waits now, not a polling interval later. One that precedes a call starts after it.
		w.known.Update(plan.Next, w.agent.clocks.Now())
	}
	w.logChanges(plan)
	w.decided = plan
	if w.unstored != nil && w.unstored.Stored != plan.Next.Revision.Applied {
		w.unstored = nil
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
	if err := w.permitRestore(plan.Restore); err != nil {
		return w.agent.timing.Busy, trouble("NotDone", "%w", err)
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
	interval := w.agent.timing.Steady
	if plan.Held {
		interval = min(interval, w.agent.timing.Held)
	}
	return plan.Waits.Sooner(interval), nil
}

// plan selects the revision, validating commits against the evidence in latest, and decides.
func (w *worker) plan(ctx context.Context, state, latest *statefile.State, head *gitsource.Revision, gitProblem string) (Plan, core.Input, error) {
	if err := w.selectRevision(ctx, state, latest, head, gitProblem); err != nil {
		return Plan{}, core.Input{}, err
	}
	desired, next, err := w.desired(ctx, state, head, gitProblem)
	if err != nil {
		return Plan{}, core.Input{}, err
	}
	return w.decide(ctx, desired, state, next, w.operations(ctx, desired, state, head, gitProblem))
}

// markStalls records in the plan's next state which waits have outlasted their limit.
func (w *worker) markStalls(state *statefile.State, plan Plan, in core.Input) {
	plan.Waits.Preparing = plan.Waits.Preparing || w.jobs.awaited
	w.stalls.Mark(state, plan, status.LimitsOf(w.agent.timing, plan.Waits), in.Now)
}

// open creates the node and state clients once the secrets bundle decrypts, and again when it
// changes. After a failure, the next pass selects a revision again.
func (w *worker) open(ctx context.Context, head *gitsource.Revision) error {
	f, err := w.bundleRevision(ctx, head)
	if err == nil {
		err = w.openBundle(f)
	}
	// A commit with a broken bundle is refused, and a restart or failover must not change that.
	if w.good == nil && unreadableBundle(err) && w.openEarlierBundle(head) {
		w.earlier, err = err.Error(), nil
	}
	if err != nil {
		w.good = nil
	}
	return err
}

// bundleRevision selects the revision to read the bundle from: the applied one, a valid head, the
// last good one, or the newest valid ancestor. An ancestor may predate the applied revision, so no
// state is created from it.
func (w *worker) bundleRevision(ctx context.Context, head *gitsource.Revision) (*revisions.Contents, error) {
	if w.good != nil {
		return w.good, nil
	}
	now := w.agent.clock.Now()
	w.earlier = ""
	if w.pin != nil {
		return w.agent.history.Load(w.pin.applied), nil
	}
	result := w.agent.history.Standalone(w.name, head, now)
	if result.Good != nil && result.Good.Cluster(w.name).Object != nil {
		return result.Good, nil
	}
	if last, err := w.agent.source.LastGood(); err == nil {
		if f := w.agent.history.Load(last); f.Cluster(w.name).Object != nil {
			return f, nil
		}
	}
	if len(result.Refused) > 0 {
		// Any bundle of this cluster opens the state, which names the applied revision.
		var found *revisions.Contents
		_, err := w.agent.history.Find(head, func(r *gitsource.Revision) bool {
			if w.agent.history.Unsigned(r, now) != "" {
				return false // Never parse an unsigned commit.
			}
			f := w.agent.history.Standalone(w.name, r, now).Good
			if f == nil || f.Fleet.Cluster(w.name) == nil {
				return false
			}
			found = f
			return true
		})
		if err == nil {
			w.earlier = fmt.Sprintf("commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(result.Refused, "; "))
			return found, nil
		}
		return nil, trouble("RevisionRefused", "commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(result.Refused, "; "))
	}
	return nil, trouble("NoCluster", "commit %.12s has no TalosCluster %s", head.Commit, w.name)
}

// deferral postpones a machine after a failed call, so that the others continue.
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

func (w *worker) listBackups(ctx context.Context, desired Cluster, state *statefile.State) Listing {
	if w.agent.backups == nil {
		return Listing{}
	}
	owner, err := w.owner()
	listing := w.agent.backups.list(ctx, w.good.Fleet, desired.Backups, owner, err, state)
	for name, problem := range listing.Problem {
		listing.Problem[name] = w.agent.scrubber.Text(problem)
	}
	return listing
}

// store writes the decided state if it differs from the one that was read. Its audit events are
// part of the same write, so a crash keeps both or neither.
func (w *worker) store(ctx context.Context, state *statefile.State, plan Plan) error {
	if core.SameState(state, plan.Next) {
		return nil
	}
	next := core.CloneState(plan.Next)
	stampReconciled(state, next, core.Stamp(w.agent.clock.Now()))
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
	}, events.Audit(events.Between(state, plan.Next, append(plan.ResolvedInWave, plan.Resolved)...))...)
	if err != nil {
		return w.fenced(err)
	}
	return nil
}

// stampReconciled sets LastReconciled of Ready machines whose entry changes anyway, so that the
// timestamp causes no write of its own.
func stampReconciled(before, next *statefile.State, now time.Time) {
	for name, m := range next.Machines {
		if m.Ready.Status && (before.Machines[name] == nil || !reflect.DeepEqual(before.Machines[name], m)) {
			m.LastReconciled = now
		}
	}
}
