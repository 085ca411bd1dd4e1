package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

func TestFirewall_ThatShutsAgentOutIsTriedOnce(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		pushed := time.Now()
		s.commitFile("worker.yaml", fleettest.FirewallPatch("10.0.1.0/24")+fleettest.ClusterRules(machineNetwork))
		s.awaitStatus("w-1", "^RolloutStopped")
		s.t.Log("stopped after", time.Since(pushed))
		require.Equal(s.t, []string{"w-1"}, s.calls("config-try"))
		require.Contains(s.t, display.Text(statetest.Alone(s.state()).Rollout.Stopped), "was rolled back: the agent could not open a new connection to its Talos API")

		s.commitFile("worker.yaml", fleettest.FirewallPatch(model.ClientAddress+"/32")+fleettest.ClusterRules(machineNetwork))
		s.awaitReady()
		require.Equal(s.t, []string{"w-1", "w-2"}, s.calls("config-confirm"))
	}, asReference, unreported) // The monitor does not know that this config is harmful.
}

func TestFirewall_LockoutStaysTheCauseAfterASilence(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitFile("worker.yaml", fleettest.FirewallPatch("10.0.1.0/24")+fleettest.ClusterRules(machineNetwork))
		s.until(time.Hour, func() bool { return len(s.calls("config-try")) > 0 })
		s.sleep(90 * time.Second)
		stage := s.machine("w-1").Stage
		s.locked(func() { s.machine("w-1").Stage = model.StageAway })
		s.sleep(35 * time.Second) // The try ends meanwhile.
		s.locked(func() { s.machine("w-1").Stage = stage })
		s.awaitStatus("w-1", "^RolloutStopped")
		require.Contains(s.t, display.Text(s.state().FlightOf("w-1").Rollout.Stopped), "a firewall rule for port 50000")
	}, asReference, unreported)
}

func TestFirewall_ForTheTalosAPIIsTriedBeforeAnyReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		firewall := fleettest.FirewallPatch(model.ClientAddress+"/32") + fleettest.ClusterRules(machineNetwork)
		s.cluster.reboot++
		s.commitFile("controlplane.yaml", firewall)
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "apply the firewall in a commit that needs no reboot")
		require.Empty(s.t, s.calls("config-stage"))

		s.cluster.reboot--
		s.push("only the firewall")
		s.requireResult(clusterstate.ResultSuccess)
		s.cluster.reboot++
		s.push("the reboot")
		s.requireResult(clusterstate.ResultSuccess)
	}, unreported)
}

func TestFirewall_ClosedPortIsRefused(t *testing.T) {
	t.Parallel()
	for port, cause := range map[int]string{
		fleettest.EtcdClientPort: "TCP port 2379 (etcd) to cp-1, cp-2, cp-3",
		fleettest.EtcdPeerPort:   "TCP port 2380 (etcd) to cp-1, cp-2, cp-3",
		fleettest.TrustdPort:     "TCP port 50001 (trustd) to w-1",
		fleettest.APIServerPort:  "TCP port 6443 (the API server)",
		fleettest.KubeletPort:    "TCP port 10250 (the kubelet)",
		fleettest.FlannelPort:    "UDP port 4789 (Flannel)",
	} {
		t.Run(fmt.Sprint(port), func(t *testing.T) {
			t.Parallel()
			play(t, 3, 1, func(s *scenario) {
				base, _ := schema.Load(s.fleet.tree(), []string{"."})
				s.commitFile("controlplane.yaml", firewallWithout(port))
				require.True(s.t, s.livePlan(base).Refused)
				c := s.requireResult(clusterstate.ResultFailure)
				require.Equal(s.t, "ChangeRefused", c.Sync.Reason)
				require.Contains(s.t, c.Sync.Message, cause)
				require.Empty(s.t, s.calls("config-try"))

				_, rule, _ := strings.Cut(c.Sync.Message, "add the patch ")
				rule, _, _ = strings.Cut(rule, "; to apply it anyway")
				s.commitFile("controlplane.yaml", firewallWithout(port)+"---\n"+rule+"\n")
				s.requireResult(clusterstate.ResultSuccess)
				s.judgeNextBoot()
			}, unreported)
		})
	}
}

// allowLostPath adds the annotation to the next commits.
func (s *scenario) allowLostPath() {
	const file = "clusters/prod/cluster.yaml"
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/allow-change: lost-path}}", 1)
}

// closeEtcd gives the control planes a firewall without etcd's peer port. Validation would refuse that.
func (s *scenario) closeEtcd() {
	s.allowLostPath()
	s.fleet.bad["clusters/prod/controlplane.yaml"] = firewallWithout(fleettest.EtcdPeerPort)
	s.push("a firewall without etcd's peer port")
	s.requireResult(clusterstate.ResultSuccess)
	delete(s.fleet.bad, "clusters/prod/cluster.yaml")
}

func TestFirewall_InheritedMistakeBlocksNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.closeEtcd()
		s.pushLive()
		s.requireResult(clusterstate.ResultSuccess)
		require.Contains(s.t, s.problems(), "PortClosed")
		before := len(s.snapshotList())
		s.sleep(15 * time.Minute)
		require.Greater(s.t, len(s.snapshotList()), before)

		// The monitor's own rule must object to this firewall.
		s.judgeNextBoot()
		s.locked(func() {
			require.Len(s.t, s.w.monitor.breaches, 1)
			require.Equal(s.t, ruleNextBoot, s.w.monitor.breaches[0].rule)
			s.w.monitor.broken = nil
		})
	}, withBackups, unreported)
}

func TestFirewall_MustAdmitAMachineThatIsDown(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.die("w-1")
		s.commitFile("controlplane.yaml", firewallWithout(fleettest.TrustdPort)+fleettest.PortRule("10.9.0.0/24", fleettest.TrustdPort))
		s.sleep(5 * time.Minute)
		require.Contains(s.t, statetest.Message(s.state().Machines["cp-1"].Ready), "closes TCP port 50001 (trustd) to w-1")
		require.Empty(s.t, s.calls("config-try"))
	}, unreported)
}

func TestFirewall_RevertMayCloseAPortAgain(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.closeEtcd()
		s.commitFile("controlplane.yaml", firewallWithout())
		s.requireResult(clusterstate.ResultSuccess)
		s.commitFile("controlplane.yaml", firewallWithout(fleettest.EtcdPeerPort))
		s.requireResult(clusterstate.ResultSuccess)
		require.Contains(s.t, s.problems(), "PortClosed")
	}, unreported)
}

func TestFirewall_ForTheTalosAPIDoesNotBootWithANewImage(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.schematics++
		s.commitFile("controlplane.yaml", fleettest.FirewallPatch("10.0.1.0/24")+fleettest.ClusterRules(machineNetwork))
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "apply the firewall in a commit that needs no reboot")
		require.Empty(s.t, s.calls("config-stage"))
		s.cluster.schematics--
		s.revertFiles()
	}, unreported)
}

// firewallFor returns a firewall that opens the cluster's ports only to the addresses of some machines.
func (s *scenario) firewallFor(names ...string) string {
	var subnets []string
	for _, name := range names {
		subnets = append(subnets, s.machine(name).IP+"/32")
	}
	return fleettest.FirewallPatch("0.0.0.0/0") + fleettest.ClusterRules(strings.Join(subnets, "}, {subnet: "))
}

func TestFirewall_AdmitsANewControlPlaneBeforeItHasJoined(t *testing.T) {
	t.Parallel()
	replaceOldest := func(s *scenario) {
		s.commitFile("controlplane.yaml", s.firewallFor("cp-1", "cp-2", "cp-3", "cp-4"))
		s.awaitCluster("ichor node remove cp-1")
		s.awaitOperation(s.signAction("remove", "cp-1", thenReboot), clusterstate.OperationCompleted)
	}
	for name, add := range map[string]func(*scenario){
		"in one commit": replaceOldest,
		"the rule later": func(s *scenario) {
			s.push("cp-4")
			s.sleep(15 * time.Minute)
			require.Contains(s.t, s.problems(), "PortClosed")
			replaceOldest(s)
		},
		"in place of a dead one": func(s *scenario) {
			s.die("cp-3")
			s.sleep(10 * time.Minute)
			s.commitFile("controlplane.yaml", s.firewallFor("cp-1", "cp-2", "cp-4"))
			s.sleep(10 * time.Minute)
			s.removeAsPrinted("cp-3")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.commitFile("controlplane.yaml", s.firewallFor("cp-1", "cp-2", "cp-3"))
				s.requireResult(clusterstate.ResultSuccess)
				s.locked(func() { s.want(s.cluster, "cp-4", schema.RoleControlPlane, true) })
				add(s)
				s.awaitStatus("cp-4", "^Ready")
				s.awaitStatus("cp-2", "^Ready")
			}, unreported)
		})
	}
}

func TestFirewall_MustAdmitAMachineThatHasLostItsApproval(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.cluster.machines["w-1"].approved = false })
		s.commitFile("controlplane.yaml", s.firewallFor("cp-1"))
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "(trustd) to w-1")
		require.Empty(s.t, s.calls("config-try"))
	}, unreported)
}

func TestFirewall_RestoreAsksBeforeAWipeThatNobodyWouldJoin(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.closeEtcd()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		restore := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(restore.Message), "closes TCP port 2380 (etcd)")
		require.Empty(s.t, s.journal("reset-ephemeral"))

		s.control(s.cluster, restore, false, "")
		s.revertFiles()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-3", clusterstate.OperationCompleted)
	}, withBackups, unreported)
}
