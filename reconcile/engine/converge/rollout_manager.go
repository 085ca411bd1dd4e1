package converge

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/handover"
)

// handOver is done once the machine's controller manager may change.
func (f *roller) handOver(name string) (call *core.Action, done bool) {
	p := handover.Await(f.Decision, name, func(other string) bool { return f.In.Seen[other].Config.ChangesManager })
	switch {
	case p.Stuck != diag.None:
		f.verdicts[name] = core.Verdict{Reason: handover.ReasonUnproved, Message: p.Stuck}
	case p.Act != nil:
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: p.Act.Why}
	case p.Wait != diag.None:
		f.Plan.Waits.Add(core.Wait{Machine: name, Message: p.Wait, EndedBy: core.Time})
		f.verdicts[name] = core.Verdict{Reason: "RollingOut", Message: p.Wait}
	}
	return p.Act, p.Done()
}
