package ops

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/recovery/restorecheck"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// RestoreForecast predicts how a restore would start, using the agent's own logic.
type RestoreForecast struct {
	// Target and Holder are as in core.RestoreOrder. Full is why all are wiped, if they are.
	Target, Holder, Full string
	// Machines are the control planes to restore. Wiped are those that are reset.
	Machines, Wiped []string
	// Survivors have etcd data, while etcd does not answer.
	Survivors []string
	// Refuse is why the restore would not start, if anything.
	Refuse   diag.Message
	Releases restorecheck.Nodes
}

// ForecastRestore predicts how a restore would start. It needs the input's Cluster, State, Seen,
// Timing, NodeName, Mark and RecoverFlags. It assumes that local data loss is accepted, because the
// signer is asked separately. previous is the destination's marker, or nil.
func ForecastRestore(in core.Input, spec schema.RestoreOperation, previous *recovery.Marker) RestoreForecast {
	spec.Confirm, spec.LocalDataLoss = in.Cluster.Name(), LocalDataLossAccepted
	d := steps.NewDecision(&in)
	s := Situation{Decision: d, Op: &clusterstate.OperationState{}, Spec: schema.OperationSpec{EtcdRestore: &spec}}
	forecast := RestoreForecast{Refuse: s.RefuseRestore()}
	if !d.Etcd.Known {
		forecast.Survivors = steps.Survivors(d)
	}
	way, why := s.Way()
	if why != diag.None {
		return forecast
	}
	chosen := &recovery.Marker{Machines: way.Machines, Target: way.Target, Holder: way.Holder, Own: way.own}
	if err := SettleTarget(chosen, spec.Target, recovery.LastTarget(previous, in.State.LastRestore), way.releases); err != nil && forecast.Refuse == diag.None {
		forecast.Refuse = diag.Of(err)
	}
	forecast.Releases = way.releases
	forecast.Target, forecast.Holder = chosen.Target, chosen.Holder
	for _, m := range way.Machines {
		forecast.Machines = append(forecast.Machines, m.Name)
	}
	if chosen.Holder != "" {
		forecast.Wiped = []string{chosen.Holder}
		return forecast
	}
	forecast.Wiped = forecast.Machines
	switch healthy, why := d.Etcd.Healthy(d.Wanted); {
	case !healthy:
		forecast.Full = "etcd is not healthy: " + why
	case len(way.Machines) < 2:
		forecast.Full = "there is only one control plane"
	default:
		forecast.Full = "etcd's members do not match the control planes being restored"
	}
	return forecast
}

// SeenForRestore converts observations for ForecastRestore.
func SeenForRestore(observed map[string]talos.Observation) map[string]core.Seen {
	seen := make(map[string]core.Seen, len(observed))
	for name, o := range observed {
		seen[name] = core.Seen{Observation: o, Config: core.ConfigView{Active: o.ActiveDigest, Owner: render.StateAnnotationOf(o.Active)}}
	}
	return seen
}

// AvoidTarget picks a target other than the last restore's. The same target would get the same
// member and cluster IDs, and so admit a stale member that is powered on again. If only the holder
// is wiped, the agent's machine stays the target, because rebooting it would stop the agent.
func AvoidTarget(m *recovery.Marker, last string, releases restorecheck.Nodes) {
	if m.Target != last || m.Holder != "" && m.Own == last {
		return
	}
	for _, other := range m.Machines {
		if other.Name != last && other.Name != m.Own && other.Name != m.Holder && releases.CanRecover(other.Name) {
			if m.Holder == m.Target {
				m.Holder = other.Name
			}
			m.Target = other.Name
			return
		}
	}
}
