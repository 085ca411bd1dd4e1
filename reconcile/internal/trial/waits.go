package trial

import (
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// Settling reports whether the workloads are watched after a change, and have shown no harm. t may be nil.
func Settling(t *statefile.Trial) bool {
	if t == nil || t.Phase != statefile.TrialWatching {
		return false
	}
	return len(t.Findings) == 0 && t.Unread == nil
}

// NoteWaits records the timeouts and the settling time that run after a decision.
func NoteWaits(d *steps.Decision) {
	t := d.Next.Trial
	if t == nil {
		return
	}
	await := func(machine string, end time.Time, limit time.Duration) {
		d.In.Await(core.Wait{Kind: core.ForWorkloads, Machine: machine, Since: end.Add(-limit), Limit: limit})
	}
	for _, m := range d.In.Cluster.Machines {
		if end := Deadline(d.In, t, m.Metadata.Name); !end.IsZero() {
			await(m.Metadata.Name, end, settings(d).Limit())
		}
	}
	if Settling(t) {
		await("", SettlesAt(d.In, t), SettlingTime(settings(d), d.In.Timing))
	}
}
