package ops

import (
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// restoreForecast is how a restore would begin on what was seen of the machines. It is decided by what the agent decides it by.
type restoreForecast struct {
	// Target recovers. Holder keeps the old etcd until the others left it, and is wiped then; empty where all are wiped, and then Full
	// says why.
	Target, Holder, Full string
	// Machines are the control planes that it restores on, Wiped those of them that lose their EPHEMERAL.
	Machines, Wiped []string
	// Refuse is why it would not begin; empty where it would.
	Refuse string
}

// ForecastRestore says how a restore would begin. It needs Cluster, State, Seen, Timing, NodeName, Mark and RecoverFlags of the input. That
// local data may be lost is left aside: who signs is asked for that. Previous is the marker at the destination, or nil.
func ForecastRestore(in core.Input, spec schema.RestoreOperation, previous *recovery.Marker) restoreForecast {
	spec.Confirm, spec.LocalDataLoss = in.Cluster.Name(), localDataLossAccepted
	d := steps.NewDecision(&in)
	s := Situation{Decision: d, Op: &statefile.OperationState{}, Spec: schema.OperationSpec{EtcdRestore: &spec}}
	forecast := restoreForecast{Refuse: strings.TrimPrefix(s.RefuseRestore(), NothingChanged)}
	way, why := s.Way()
	if why != "" {
		return forecast
	}
	chosen := &recovery.Marker{Machines: way.Machines, Target: way.Target, Holder: way.Holder, Own: way.own}
	AvoidTarget(chosen, recovery.LastTarget(previous, in.State.LastRestore))
	forecast.Target, forecast.Holder = chosen.Target, chosen.Holder
	for _, m := range way.Machines {
		forecast.Machines = append(forecast.Machines, m.Name)
	}
	if way.Holder != "" {
		forecast.Wiped = []string{way.Holder}
		return forecast
	}
	forecast.Wiped = forecast.Machines
	switch healthy, why := d.Etcd.Healthy(d.Wanted); {
	case !healthy:
		forecast.Full = "etcd is not healthy: " + why
	case len(way.Machines) < 2:
		forecast.Full = "there is one control plane only"
	default:
		forecast.Full = "etcd's members are not exactly the control planes that are restored on"
	}
	return forecast
}

// SeenForRestore makes of observations what a forecast of a restore needs.
func SeenForRestore(observed map[string]talos.Observation) map[string]core.Seen {
	seen := make(map[string]core.Seen, len(observed))
	for name, o := range observed {
		seen[name] = core.Seen{Observation: o, Config: core.ConfigView{Active: o.ActiveDigest, Owner: talos.StateAnnotationOf(o.Active)}}
	}
	return seen
}

// AvoidTarget takes another target than the last restore's: a restore gives the same machine the same member and cluster again, so that a straggler
// of the last one, a machine that was removed since and is switched on again for instance, would be taken in. Where one is wiped only, the agent's own
// machine recovers all the same, since the agent would end with its reboot.
func AvoidTarget(m *recovery.Marker, last string) {
	if m.Target != last || m.Holder != "" && m.Own == last {
		return
	}
	for _, other := range m.Machines {
		if other.Name != last && other.Name != m.Own && other.Name != m.Holder {
			m.Target = other.Name
			return
		}
	}
}
