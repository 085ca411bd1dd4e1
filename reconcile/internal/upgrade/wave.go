package upgrade

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// inWave reports whether the upgrade has flights.
func inWave(s *statefile.State) bool { return core.WaveOf(s) == core.LockUpgrade }

// startWave starts each machine, and gives it its first turn. begin stores the machine's record.
func startWave(d *steps.Decision, wave []*schema.TalosMachine, begin func(*schema.TalosMachine)) steps.Result {
	for _, m := range wave {
		if begin(m); len(wave) == 1 {
			return resume(d)
		}
		core.JoinWave(d.Next, core.LockUpgrade)
	}
	return advanceWave(d)
}

// advanceWave continues with the workers of a wave. A failure is the status even while others finish.
func advanceWave(d *steps.Decision) steps.Result {
	r := steps.AdvanceWave(d, func() steps.Result {
		r := resume(d)
		takeLock(d, r)
		reportMachine(d, r)
		return r
	})
	names := core.Wave(d.Next)
	if len(names) == 0 {
		return steps.Result{}
	}
	r.Verdict = core.Verdictf("Upgrading", "upgrading %s", plural.List(names, 10))
	for _, f := range slices.Backward(d.Next.AllFlights()) {
		f.Rollout = nil
		r.Verdict = cmp.Or(core.Stopped(f), r.Verdict)
	}
	if !r.Active && machineOf(d.Next.Upgrade) == "" {
		core.LeaveWave(d.Next, names[0]) // Signed operations and retries look for it there.
	}
	return r
}
