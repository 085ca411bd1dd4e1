package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
)

// firewallWithoutPods admits only the machines to the API server.
func firewallWithoutPods() string {
	return firewallWithout(fleettest.APIServerPort) + fleettest.PortRule("10.0.0.0/16", fleettest.APIServerPort)
}

func TestFirewall_MustAdmitThePodsOfASingleMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commitFile("controlplane.yaml", firewallWithoutPods())
		c := s.requireResult(clusterstate.ResultFailure)
		require.Contains(s.t, c.Sync.Message, "closes TCP port 6443 (the API server) to its own pods")
		require.Empty(s.t, s.calls("config-try"))

		_, rule, _ := strings.Cut(c.Sync.Message, "add the patch ")
		rule, _, _ = strings.Cut(rule, "; to apply it anyway")
		s.commitFile("controlplane.yaml", firewallWithoutPods()+"---\n"+rule+"\n")
		s.requireResult(clusterstate.ResultSuccess)
		require.NotContains(s.t, s.problems(), "PortClosed")
		s.judgeNextBoot()
	}, unreported)
}

func TestFirewall_InheritedClosureToPodsBlocksNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowLostPath()
		s.fleet.bad["clusters/prod/controlplane.yaml"] = firewallWithoutPods()
		s.push("a firewall without the pods")
		s.requireResult(clusterstate.ResultSuccess)
		delete(s.fleet.bad, "clusters/prod/cluster.yaml")

		s.cluster.reboot++
		s.push("a change with reboots")
		s.requireResult(clusterstate.ResultSuccess)
		require.Len(s.t, s.calls("reboot"), 3)
		require.Contains(s.t, s.problems(), "PortClosed")
		before := len(s.snapshotList())
		s.sleep(15 * time.Minute)
		require.Greater(s.t, len(s.snapshotList()), before)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)

		// The model must agree with the warning.
		s.judgeNextBoot()
		s.locked(func() {
			require.Len(s.t, s.w.monitor.breaches, 1)
			require.Equal(s.t, ruleNextBoot, s.w.monitor.breaches[0].rule)
			s.w.monitor.broken = nil
		})
	}, withBackups, unreported)
}
