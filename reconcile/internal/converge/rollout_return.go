package converge

import (
	"fmt"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// awaitReturn waits for a rebooted machine.
func (f *roller) awaitReturn(m *schema.TalosMachine, r *statefile.RolloutState) (*core.Action, bool) {
	name := m.Metadata.Name
	step := f.disrupt(m, r, steps.StageReturn)
	if step.NeedKubernetes {
		return nil, false
	}
	missing := step.Wait
	seen, _ := f.In.Observed(name)
	_, compared := f.states[name]
	booted := compared && seen.BootID != "" && seen.BootID != r.BootID
	failsRecently := core.FailingFor(f.In, f.Next, name, 0) && !core.FailingFor(f.In, f.Next, name, f.In.Timing.ComeBack)
	switch {
	case step.Stage > steps.StageReturn, booted && noWorseAfterReboot(r, seen) && core.NeedsRepair(f.In, f.Next, name):
		r.Failures = 0
		f.phase(r, core.PhaseUncordon)
		return f.reboot(m, r)
	case booted && seen.Config.Wanted != r.Digest && core.NeedsRepair(f.In, f.Next, name):
		return nil, true // It needs the corrected config.
	case booted && core.FailingFor(f.In, f.Next, name, f.In.Timing.ComeBack) && startRollback(f.Next, r, core.Unhealthy(f.In, f.Next, name)):
	case booted && failsRecently && f.In.Elapsed(core.RolloutMoment(r), r.Since) < f.In.Timing.Return+f.In.Timing.ComeBack:
		// A machine that booted late gets the same time to recover, and is then rolled back.
	case f.In.Elapsed(core.RolloutMoment(r), r.Since) >= f.In.Timing.Return && !f.In.Stabilizing(name):
		f.stop(r, fmt.Sprintf("%s did not come back within %s of its reboot for a config change: %s; it is not rebooted again, and %s",
			name, f.In.Timing.Return, missing, stoppedRemedy))
		return nil, false
	}
	f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: missing + steps.WaitNote(f.In, name, r.Since)}
	return nil, false
}
