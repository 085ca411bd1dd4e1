package converge

import (
	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/handover"
	"ichor.maesh.dev/schema"
)

// handOver is done once the machine's controller manager may change.
func (f *roller) handOver(name string) (call *core.Action, done bool) {
	p := handover.Await(f.Decision, name, func(other string) bool { return f.In.Seen[other].Config.ChangesManager })
	switch {
	case p.Stuck != diag.None:
		f.verdicts[name] = core.Verdict{Reason: handover.ReasonUnproved, Message: p.Stuck}
	case p.Act != nil:
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: diag.New(p.Act.Why)}
	case p.Wait != diag.None:
		f.Plan.Waits.Add(name, core.Time)
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: p.Wait}
	}
	return p.Act, p.Done()
}

// withoutLastManager drops the machine that has the only old controller manager to survive a power cut.
func (f *roller) withoutLastManager(changed []*schema.TalosMachine) (others []*schema.TalosMachine) {
	for _, m := range changed {
		name := m.Metadata.Name
		peer := handover.StagedPeer(f.Decision, name)
		if peer == "" || f.repairs(name) {
			others = append(others, m)
			continue
		}
		why := handover.WaitForPeer(f.Decision, name, peer)
		if f.needsStaging(name) {
			f.verdicts[name] = core.Verdict{Reason: "RebootRequired", Message: why}
		} else {
			f.verdicts[name] = core.Verdict{Reason: "ChangePending", Message: why}
		}
	}
	return others
}
