package steps

import (
	"slices"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// gateExits returns how a person can end the wait at a closed gate. Ichor cannot know why a gate is closed,
// so it never skips one itself.
func (d *Decision) gateExits(gate, machine string, r GateRequest) []remedy.Remedy {
	if r.Operation != "" {
		return nil // The operation pauses at the timeout, and has its own.
	}
	open := d.openGate(gate)
	if len(r.Signed.Steps) == 0 {
		return open
	}
	skip := []remedy.Remedy{r.Signed.Flag("--skip-gates").When("if the gate cannot open until %s has rebooted", machine)}
	t := d.Next.Trial
	if t != nil && slices.ContainsFunc(t.Findings, func(f clusterstate.Finding) bool { return f.Machine == machine }) {
		return slices.Concat(skip, open) // Its failing workloads may be what closes the gate.
	}
	return slices.Concat(open, skip)
}

// openGate returns the remedies that open a gate or remove it.
func (d *Decision) openGate(gate string) []remedy.Remedy {
	const (
		annotate = "set the cluster annotation " + schema.AnnotationUngatedStorage + " to your reason"
		when     = "to stop waiting for storage"
	)
	fix, change := remedy.Do("fix the cause"), remedy.Edit("change spec.rollout")
	if !healthgate.IsStorage(gate) {
		return []remedy.Remedy{fix, change}
	}
	if d.declaresGate(gate) {
		return []remedy.Remedy{fix, change, remedy.Edit("remove spec.rollout.storage, and " + annotate).When(when)}
	}
	return []remedy.Remedy{fix, remedy.Edit(annotate).When(when)}
}

// diskRepairs returns a remedy for each disk that Longhorn has stopped using, followed by next. Longhorn
// rebuilds no replica on such a disk, so its gates may stay closed until the repair.
func (d *Decision) diskRepairs(g clusterstate.GateStatus, next remedy.Remedy) (repairs []remedy.Remedy) {
	if g.Error || g.Name != healthgate.Longhorn && g.Name != healthgate.Eviction {
		return nil
	}
	for _, disk := range d.In.Gates.Storage.Systems.Changed {
		repairs = append(repairs, remedy.Do("%s", disk.Repair()).Then(next).When("if the disk was wiped"))
	}
	return repairs
}

// declaresGate is false for a gate that only the detection of storage has added.
func (d *Decision) declaresGate(gate string) bool {
	if gate == healthgate.Eviction {
		gate = healthgate.Longhorn
	}
	return slices.ContainsFunc(healthgate.Of(d.In.Cluster.Object.Spec.Rollout), func(g healthgate.Gate) bool { return g.Name == gate })
}
