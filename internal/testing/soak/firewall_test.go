package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/statefile"
)

func TestFirewall_ThatShutsAgentOutIsTriedOnce(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		pushed := time.Now()
		s.commitFile("worker.yaml", fleettest.FirewallPatch("10.0.1.0/24")+fleettest.ClusterRules(machineNetwork))
		s.awaitStatus("w-1", "^RolloutStopped")
		s.t.Log("stopped after", time.Since(pushed))
		require.Equal(s.t, []string{"w-1"}, s.calls("config-try"))
		require.Contains(s.t, s.state().Rollout.Stopped, "was rolled back: the agent could not open a new connection to its Talos API")

		s.commitFile("worker.yaml", fleettest.FirewallPatch(model.ClientAddress+"/32")+fleettest.ClusterRules(machineNetwork))
		s.awaitReady()
		require.Equal(s.t, []string{"w-1", "w-2"}, s.calls("config-confirm"))
	}, asReference, unreported) // The monitor does not know that this config is harmful.
}

func TestFirewall_ForTheTalosAPIIsTriedBeforeAnyReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		firewall := fleettest.FirewallPatch(model.ClientAddress+"/32") + fleettest.ClusterRules(machineNetwork)
		s.cluster.reboot++
		s.commitFile("controlplane.yaml", firewall)
		require.Contains(s.t, s.requireResult(statefile.ResultFailure).Sync.Message, "apply the firewall in a commit that needs no reboot")
		require.Empty(s.t, s.calls("config-stage"))

		s.cluster.reboot--
		s.push("only the firewall")
		s.requireResult(statefile.ResultSuccess)
		s.cluster.reboot++
		s.push("the reboot")
		s.requireResult(statefile.ResultSuccess)
	}, unreported)
}
