package steps

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
)

// gatesFor returns the gates of a disruption, and the spec that configures them.
func (d *Decision) gatesFor(machine string, r GateRequest) (schema.RolloutSpec, []healthgate.Gate) {
	// A machine that stays up keeps its replicas, and the new component may be what repairs Kubernetes.
	if r.Purpose == ForComponent {
		declared := d.In.Cluster.Object.Spec.Rollout
		return declared, healthgate.Of(declared)
	}
	d.Plan.NeedStorage = true
	spec := d.In.GatedRollout()
	gates := healthgate.Of(spec)
	if d.In.Gates.Storage.Unknown(d.In.Cluster.Object) && !d.mayRepairKubernetes(machine, r) {
		gates = append(gates, healthgate.Gate{Name: healthgate.Detection, Timeout: d.In.Timing.ComeBack})
	}
	return spec, gates
}

// mayRepairKubernetes reports whether Kubernetes is down, and the disruption is one that works without it.
// Nobody can search for storage then, so a wait for the search might never end.
func (d *Decision) mayRepairKubernetes(machine string, r GateRequest) bool {
	for _, seen := range d.In.Seen {
		if seen.APIServer.Ready == fact.Yes || seen.APIServer.Blocked {
			return false
		}
	}
	if r.Purpose == ForRemoval {
		return false
	}
	return r.SkipDrain || r.Purpose == ForWipe || core.NeedsRepair(d.In, d.Next, machine)
}

// hasGates reports whether any disruption has a gate to wait for.
func (d *Decision) hasGates() bool {
	return len(healthgate.Of(d.In.GatedRollout())) > 0 || d.In.Gates.Storage.Unknown(d.In.Cluster.Object)
}

func cordonedNodes(in *core.Input) (names []string) {
	for _, node := range in.Kubernetes.Nodes {
		if node.Unschedulable {
			names = append(names, node.Name)
		}
	}
	return names
}
