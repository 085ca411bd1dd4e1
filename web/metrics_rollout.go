package web

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// The metrics of upgrades and health gates.
var (
	upgradingMetric      = desc("upgrade_in_progress", "1 while an upgrade runs; 0 if it has stopped or awaits a window or signature.", "cluster")
	upgradeStoppedMetric = desc("upgrade_stopped", "1 while an upgrade has failed or cannot start.", "cluster")
	upgradeStepsMetric   = desc("upgrade_steps", "Machines (Talos) or components (Kubernetes) of the current stage that are done or left.", "cluster", "stage", "state")
	machinePendingMetric = desc("upgrade_machine_pending", "1 if a machine is not Ready only because a running upgrade changes it or delays its config.", "cluster", "machine")
	gateWaitingMetric    = desc("gate_waiting", "1 while a machine waits for the health gate.", "cluster", "gate")
	gateErrorMetric      = desc("gate_error", "1 while the health gate cannot be evaluated.", "cluster", "gate")
	gateBlockedMetric    = desc("gate_blocked", "1 once the health gate has timed out.", "cluster", "gate")
)

func collectUpgrade(out output, cluster string, s *clusterstate.State) {
	u := cmp.Or(s.Upgrade, &clusterstate.Upgrade{})
	reason := readout.Of(u.Ready).Reason
	running := reason == "Upgrading"
	out.truth(upgradingMetric, running, cluster)
	out.truth(upgradeStoppedMetric, reason != "" && !running, cluster)
	if u.Stage != "" {
		out.gauge(upgradeStepsMetric, float64(u.Done), cluster, string(u.Stage), "done")
		out.gauge(upgradeStepsMetric, float64(u.Left), cluster, string(u.Stage), "left")
	}
	for name, machine := range s.Machines {
		if reason := readout.Of(machine.Ready).Reason; running && (reason == "Upgrading" || reason == "ChangePending") {
			out.gauge(machinePendingMetric, 1, cluster, name)
		}
	}
}

// collectGates merges the waits, because several can involve the same gate.
func collectGates(out output, cluster string, s *clusterstate.State) {
	merged := map[string]clusterstate.GateStatus{}
	for _, w := range s.GateWaits {
		for _, g := range w.Gates {
			other := merged[g.Name]
			merged[g.Name] = clusterstate.GateStatus{Message: cmp.Or(other.Message, g.Message), Error: other.Error || g.Error, Blocked: other.Blocked || g.Blocked}
		}
	}
	for name, g := range merged {
		out.truth(gateWaitingMetric, g.Message != diag.None, cluster, name)
		out.truth(gateErrorMetric, g.Error, cluster, name)
		out.truth(gateBlockedMetric, g.Blocked, cluster, name)
	}
}
