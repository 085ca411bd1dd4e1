package trial

import (
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Settling reports whether the workloads are watched after a change, and have shown no harm. t may be nil.
func Settling(t *clusterstate.Trial) bool {
	if t == nil || t.Phase != clusterstate.TrialWatching {
		return false
	}
	return len(t.Findings) == 0 && t.Unread == nil
}

// SettlingTime is 90 seconds by default, which covers three failures of a probe with a long period. spec may be nil.
func SettlingTime(spec *schema.WorkloadsSpec, timing core.Timing) time.Duration {
	if spec != nil && spec.Settle > 0 {
		return time.Duration(spec.Settle)
	}
	return 3 * timing.Quiet
}

// NoteWaits records the timeouts and the settling time that run after a decision.
func NoteWaits(d *steps.Decision) {
	t := d.Next.Trial
	if t == nil {
		return
	}
	for _, f := range t.Findings {
		if timeout := timeoutOf(d, t, f); timeout.Limit > 0 {
			d.In.Await(timeout)
		}
	}
	if Settling(t) {
		d.In.Await(settlingOf(d, t))
	}
}

// timeoutOf returns the wait after which a finding enters its next phase. It has no limit while no timeout runs.
func timeoutOf(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding) core.Wait {
	// The decision in which an interruption ends compares the workloads before it restarts the timeouts.
	if interrupted(d, d.In.State) || interrupted(d, d.Next) {
		return core.Wait{}
	}
	if f.Phase == clusterstate.FindingOpen && !f.Unobserved {
		return waitSince(d, f.Machine, f.Since, settings(d).Limit())
	}
	if f.Phase == clusterstate.FindingRetrying && t.Phase != clusterstate.TrialWorking {
		return waitSince(d, f.Machine, later(d, f.Since, t.Since), settings(d).Limit())
	}
	return core.Wait{}
}

// interrupted reports whether pods cannot recover for a reason other than the change. No timeout runs
// during an interruption, and each starts again afterwards. Commits play no part in this.
func interrupted(d *steps.Decision, s *clusterstate.State) bool {
	if s.Trial == nil {
		return false
	}
	if stopsPods(s) {
		return true
	}
	// A shorter outage may be the restart of an API server, which a series of commits could repeat.
	unread := s.Trial.Unread
	return unread != nil && Age(d, unread.Since) >= d.In.Timing.Patience
}

// stopsPods reports whether Ichor's own work can keep pods from running. That is any work but a live config change.
func stopsPods(s *clusterstate.State) bool {
	if s.Lock == nil {
		return core.ShuttingDown(s) != nil // It releases the lock while the machines are off.
	}
	if s.Lock.Holder == core.LockRollout {
		return core.FindRollout(s, func(r *clusterstate.RolloutState) bool { return r.Evacuation != nil }) != nil
	}
	return true
}

// restartTimeouts starts the timeouts and the settling time again when an interruption ends.
func restartTimeouts(d *steps.Decision) {
	t := d.Next.Trial
	ended := interrupted(d, d.In.State) && !interrupted(d, d.Next)
	if t == nil || !ended {
		return
	}
	t.Since = d.In.Timestamp()
	for n, f := range t.Findings {
		if !f.Phase.Reported() {
			t.Findings[n].Since = t.Since
		}
	}
}

// settlingOf returns the wait for late failures.
func settlingOf(d *steps.Decision, t *clusterstate.Trial) core.Wait {
	since := t.Since
	if !t.Recovered.IsZero() {
		since = later(d, t.Since, t.Recovered)
	}
	return waitSince(d, "", since, settlingTime(d))
}

func waitSince(d *steps.Decision, machine string, since time.Time, limit time.Duration) core.Wait {
	return core.Wait{Kind: core.ForWorkloads, Machine: machine, Since: since, Age: Age(d, since), Limit: limit}
}

// later compares by the monotonic clock, because the wall clock may have been set in between.
func later(d *steps.Decision, a, b time.Time) time.Time {
	if Age(d, a) < Age(d, b) {
		return a
	}
	return b
}
