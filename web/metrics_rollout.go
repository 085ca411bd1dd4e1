package web

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"

	"ichor.maesh.dev/statefile"
)

// rolloutMetrics are the metrics of upgrades and health gates.
type rolloutMetrics struct {
	upgrading, stopped, steps, machinePending *prometheus.Desc
	gateWaiting, gateError, gateBlocked       *prometheus.Desc
}

func newRolloutMetrics(desc func(name, help string, labels ...string) *prometheus.Desc) rolloutMetrics {
	return rolloutMetrics{
		upgrading:      desc("upgrade_in_progress", "1 while an upgrade runs; 0 if it has stopped or awaits a window or signature.", "cluster"),
		stopped:        desc("upgrade_stopped", "1 while an upgrade has failed or cannot start.", "cluster"),
		steps:          desc("upgrade_steps", "Machines (Talos) or components (Kubernetes) of the current stage that are done or left.", "cluster", "stage", "state"),
		machinePending: desc("upgrade_machine_pending", "1 if a machine is not Ready only because a running upgrade changes it or delays its config.", "cluster", "machine"),
		gateWaiting:    desc("gate_waiting", "1 while a machine waits for the health gate.", "cluster", "gate"),
		gateError:      desc("gate_error", "1 while the health gate cannot be evaluated.", "cluster", "gate"),
		gateBlocked:    desc("gate_blocked", "1 once the health gate has timed out.", "cluster", "gate"),
	}
}

func (m rolloutMetrics) upgrade(out output, cluster string, s *statefile.State) {
	u := cmp.Or(s.Upgrade, &statefile.Upgrade{})
	running := u.Reason == "Upgrading"
	out.truth(m.upgrading, running, cluster)
	out.truth(m.stopped, u.Reason != "" && !running, cluster)
	if u.Stage != "" {
		out.gauge(m.steps, float64(u.Done), cluster, u.Stage, "done")
		out.gauge(m.steps, float64(u.Left), cluster, u.Stage, "left")
	}
	for name, machine := range s.Machines {
		if reason := machine.Ready.Reason; running && (reason == "Upgrading" || reason == "ChangePending") {
			out.gauge(m.machinePending, 1, cluster, name)
		}
	}
}

// gates merges the waits, because several can involve the same gate.
func (m rolloutMetrics) gates(out output, cluster string, s *statefile.State) {
	merged := map[string]statefile.GateStatus{}
	for _, w := range s.GateWaits {
		for _, g := range w.Gates {
			other := merged[g.Name]
			merged[g.Name] = statefile.GateStatus{Message: cmp.Or(other.Message, g.Message), Error: other.Error || g.Error, Blocked: other.Blocked || g.Blocked}
		}
	}
	for name, g := range merged {
		out.truth(m.gateWaiting, g.Message != "", cluster, name)
		out.truth(m.gateError, g.Error, cluster, name)
		out.truth(m.gateBlocked, g.Blocked, cluster, name)
	}
}
