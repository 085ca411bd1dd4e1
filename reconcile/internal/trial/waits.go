package trial

import (
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Settling reports whether the workloads are watched after a change, and have shown no harm. t may be nil.
func Settling(t *statefile.Trial) bool {
	if t == nil || t.Phase != statefile.TrialWatching {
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
func timeoutOf(d *steps.Decision, t *statefile.Trial, f statefile.Finding) core.Wait {
	if core.ShuttingDown(d.Next) != nil {
		return core.Wait{}
	}
	open := f.Phase == statefile.FindingOpen
	if open && hasNewerCommit(d, f) {
		return waitSince(d, f.Machine, f.Since, settings(d).Limit()) // Further commits do not postpone the report.
	}
	awaited := open && !f.Unobserved || f.Phase == statefile.FindingRetrying
	disrupted := t.Phase == statefile.TrialWorking || d.Next.Lock != nil
	if !awaited || disrupted {
		return core.Wait{}
	}
	return waitSince(d, f.Machine, later(d, f.Since, t.Since), settings(d).Limit())
}

// restartAfterShutdown gives the pods a whole timeout when a cluster shutdown ends.
func restartAfterShutdown(d *steps.Decision) {
	ended := core.ShuttingDown(d.In.State) != nil && core.ShuttingDown(d.Next) == nil
	if ended && d.Next.Trial != nil {
		restartTimeouts(d, d.Next.Trial)
	}
}

// restartAfterOutage allows for the time without an API, in which pods cannot recover. A restart of the API
// server is too short to restart the findings' timeouts, or a series of commits could postpone every report.
func restartAfterOutage(d *steps.Decision, t *statefile.Trial, lasted time.Duration) {
	switch {
	case lasted >= d.In.Timing.ComeBack:
		restartTimeouts(d, t)
	case lasted >= d.In.Timing.Quiet:
		t.Since = d.In.Timestamp()
	}
}

// restartTimeouts follows a time in which no pod could recover.
func restartTimeouts(d *steps.Decision, t *statefile.Trial) {
	t.Since = d.In.Timestamp()
	for n, f := range t.Findings {
		if !f.Phase.Reported() {
			t.Findings[n].Since = t.Since
		}
	}
}

// settlingOf returns the wait for late failures.
func settlingOf(d *steps.Decision, t *statefile.Trial) core.Wait {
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
