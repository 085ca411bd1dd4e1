package converge

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// awaitReturn waits for a rebooted machine.
func (f *roller) awaitReturn(m *schema.TalosMachine, r *clusterstate.RolloutState) (action *core.Action, done bool) {
	name := m.Metadata.Name
	step := f.disrupt(m, r, steps.StageReturn)
	if step.NeedKubernetes {
		return nil, false
	}
	if step.Stage > steps.StageReturn {
		return f.startUncordon(m, r)
	}
	seen, _ := f.In.Observed(name)
	booted := f.stateOf(name) != configUnknown && seen.BootID != "" && seen.BootID != r.BootID
	patience := f.In.Timing.Patience
	if rollsBack(f.Next, name) {
		patience = f.In.Timing.ComeBack // It was healthy with this config, so it gets the whole time.
	}
	if booted && core.FailingFor(f.In, f.Next, name, patience) {
		if noWorseAfterReboot(r, seen) {
			return f.startUncordon(m, r)
		}
		if seen.Config.Wanted != r.Digest {
			return nil, true // It needs the corrected config.
		}
	}
	f.verdicts[name] = core.Verdictf("RollingOut", "%s%s", step.Wait, steps.WaitNote(f.In, name, r.Since))
	deadline := f.In.Timing.Return
	switch {
	case !booted:
	case core.FailingFor(f.In, f.Next, name, f.In.Timing.ComeBack):
		if startRollback(f.Next, r, diag.New(core.Unhealthy(f.In, f.Next, name))) {
			return nil, false
		}
	case core.FailingFor(f.In, f.Next, name, 0):
		// A machine that booted late gets the same time to recover, and is then rolled back.
		deadline += f.In.Timing.ComeBack
	}
	if f.await(r, deadline).Expired() && !f.In.Stabilizing(name) {
		f.stop(r, diag.Newf("%s did not come back within %s of its reboot for a config change: %s; it is not rebooted again, and the rollout is stopped",
			name, f.In.Timing.Return, step.Wait).With(stoppedRemedies...))
	}
	return nil, false
}
