package trial

import (
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// SettlingTime is 90 seconds by default, which covers three failures of a probe with a long period. spec may be nil.
func SettlingTime(spec *schema.WorkloadsSpec, timing core.Timing) time.Duration {
	if spec != nil && spec.Settle > 0 {
		return time.Duration(spec.Settle)
	}
	return 3 * timing.Quiet
}

// SettlesAt returns when the settling time of a change that is being watched ends.
func SettlesAt(in *core.Input, t *statefile.Trial) time.Time {
	return later(t.Since, t.Recovered).Add(SettlingTime(in.Cluster.Object.Spec.Rollout.Workloads, in.Timing))
}

// Deadline returns when the oldest open finding of a machine fails the change. It is zero while no
// timeout runs. t may be nil.
func Deadline(in *core.Input, t *statefile.Trial, machine string) (first time.Time) {
	if t == nil {
		return first
	}
	for _, f := range findingsOf(t, machine) {
		since, runs := timerOf(in, t, f)
		at := since.Add(in.Cluster.Object.Spec.Rollout.Workloads.Limit())
		if runs && (first.IsZero() || at.Before(first)) {
			first = at
		}
	}
	return first
}

// timerOf returns when the timeout began after which a finding enters its next phase.
func timerOf(in *core.Input, t *statefile.Trial, f statefile.Finding) (since time.Time, runs bool) {
	open := f.Phase == statefile.FindingOpen
	if open && hasNewerCommit(in, t, f) {
		return f.Since, true
	}
	awaited := open && !f.Unobserved || f.Phase == statefile.FindingRetrying
	return later(f.Since, t.Since), awaited && t.Phase != statefile.TrialWorking
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
