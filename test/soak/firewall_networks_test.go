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
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

func onTwoNetworks(s *scenario) {
	s.cluster.c.twoNetworks = true
	for _, m := range s.cluster.c.Machines {
		m.SecondIP = secondAddress(m)
	}
}

// etcdRules are further documents that replace the rules for etcd's ports.
func etcdRules(network string) string {
	return fleettest.PortRule(network, fleettest.EtcdClientPort) + fleettest.PortRule(network, fleettest.EtcdPeerPort)
}

// firewallMisplacing returns privateFirewall with one port open on the other network instead.
func firewallMisplacing(port int) string {
	return strings.Replace(privateFirewall(), fleettest.PortRule(privateNetwork, port), fleettest.PortRule(machineNetwork, port), 1)
}

func TestFirewall_RuleForTheOtherNetworkIsRefused(t *testing.T) {
	t.Parallel()
	for port, cause := range map[int]string{
		fleettest.EtcdPeerPort: "closes TCP port 2380 (etcd) to cp-1, cp-2, cp-3",
		fleettest.KubeletPort:  "closes TCP port 10250 (the kubelet) to cp-1, cp-2, cp-3",
	} {
		t.Run(fmt.Sprint(port), func(t *testing.T) {
			t.Parallel()
			play(t, 3, 1, func(s *scenario) {
				require.NotContains(s.t, s.problems(), "PortClosed")
				base, _ := schema.Load(s.fleet.tree(), []string{"."})
				s.commitFile("firewall.yaml", firewallMisplacing(port))
				require.True(s.t, s.livePlan(base).Refused)
				c := s.requireResult(clusterstate.ResultFailure)
				require.Contains(s.t, c.Sync.Message, cause)
				require.Subset(s.t, []string{"w-1"}, s.calls("config-try"), "a worker has no etcd to close")

				_, rule, _ := strings.Cut(c.Sync.Message, "add the patch ")
				rule, _, _ = strings.Cut(rule, "; to apply it anyway")
				require.NotContains(s.t, rule, s.machine("cp-1").IP)
				s.commitFile("firewall.yaml", firewallMisplacing(port)+"---\n"+rule+"\n")
				s.requireResult(clusterstate.ResultSuccess)
				s.judgeNextBoot()
			}, onTwoNetworks, unreported)
		})
	}
}

func TestFirewall_EtcdMayNotMoveToAClosedNetwork(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commitFile("etcd.yaml", "cluster: {etcd: {advertisedSubnets: ["+machineNetwork+"]}}\n")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "closes TCP ports 2379 and 2380 (etcd)")
		require.Empty(s.t, s.calls("config-try"))
		require.Empty(s.t, s.calls("config-stage"))
	}, onTwoNetworks, unreported)
}

// misplaceEtcd opens etcd's peer port only on the other network. Validation would refuse that.
func (s *scenario) misplaceEtcd() {
	s.allowLostPath()
	s.fleet.bad["clusters/prod/firewall.yaml"] = firewallMisplacing(fleettest.EtcdPeerPort)
	s.push("etcd's peer port on the other network")
	s.requireResult(clusterstate.ResultSuccess)
	delete(s.fleet.bad, "clusters/prod/cluster.yaml")
}

func TestFirewall_InheritedRuleForTheOtherNetworkBlocksNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.misplaceEtcd()
		s.pushLive()
		s.requireResult(clusterstate.ResultSuccess)
		require.Contains(s.t, s.problems(), "PortClosed")
		before := len(s.snapshotList())
		s.sleep(15 * time.Minute)
		require.Greater(s.t, len(s.snapshotList()), before)
		require.Empty(s.t, s.calls("reboot"))

		// The model must agree with the warning.
		s.judgeNextBoot()
		s.locked(func() {
			require.Len(s.t, s.w.monitor.breaches, 1)
			require.Equal(s.t, ruleNextBoot, s.w.monitor.breaches[0].rule)
			s.w.monitor.broken = nil
		})
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.quorumRemedies(), "because a firewall closes etcd's ports")
	}, onTwoNetworks, withBackups, unreported)
}

// The alarm is false here, because one open port of a pair carries Raft. It costs one resume.
func TestFirewall_RuleForTheOtherNetworkPausesARestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.allowLostPath()
		s.cluster.harmful = harmful{patch: fleettest.PortRule(machineNetwork, fleettest.EtcdPeerPort), pool: []string{"cp-3"}}
		s.push("cp-3 opens etcd's peer port on the other network")
		s.requireResult(clusterstate.ResultSuccess)
		clear(s.fleet.bad)
		require.Contains(s.t, s.problems(), "PortClosed")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Regexp(s.t, "nothing was changed: .* the firewall of cp-3 closes TCP port 2380", display.Text(paused.Message))
		require.Empty(s.t, s.journal("leave", "reset-ephemeral"))
		s.control(s.cluster, paused, true, "")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
	}, onTwoNetworks, withBackups, unreported)
}

// firewallListing returns privateFirewall with etcd's peer port open to both addresses of each control plane, and to no other.
func (s *scenario) firewallListing() string {
	var subnets []string
	for _, m := range s.cluster.c.Machines {
		subnets = append(subnets, m.IP+"/32", m.SecondIP+"/32")
	}
	listed := fleettest.PortRule(strings.Join(subnets, "}, {subnet: "), fleettest.EtcdPeerPort)
	return strings.Replace(privateFirewall(), fleettest.PortRule(privateNetwork, fleettest.EtcdPeerPort), listed, 1)
}

func TestFirewall_ChangeFailsIfItsMachineLosesTheAdmittedAddress(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commitFile("firewall.yaml", s.firewallListing())
		s.requireResult(clusterstate.ResultSuccess)
		s.eachSecond(func() {
			for _, m := range s.cluster.c.Machines {
				m.SecondIP = secondAddress(m)
				if m.Active.Has("vm.max_map_count") {
					m.SecondIP = "192.168.50.99"
				}
			}
		})
		s.pushLive()
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "closes TCP port 2380 (etcd) to it")
		require.LessOrEqual(s.t, len(s.having("vm.max_map_count")), 1)
	}, onTwoNetworks, unreported)
}

func TestFirewall_WaitsForTheAddressOfAMachineThatIsDown(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(s.machine("cp-3").PowerOff)
		s.sleep(time.Minute)
		s.commitFile("firewall.yaml", s.firewallListing())
		s.awaitStatus("cp-1", `^ChangeRefused: .*may close TCP port 2380 \(etcd\) to cp-3, .*start any that is down`)
		s.locked(s.machine("cp-3").PowerOn)
		s.awaitReady()
		require.Len(s.t, s.calls("config-confirm"), 3)
	}, onTwoNetworks, unreported)
}

func TestFirewall_RebootOfItsOwnRolloutRaisesNoDoubt(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.eachSecond(func() {
			for _, m := range s.cluster.c.Machines {
				m.SecondIP = secondAddress(m)
				if m.Stage == model.StageBooting && time.Since(m.Since) < 20*time.Second {
					m.SecondIP = "" // The second link comes up late, as a VPN does.
				}
			}
			for name, m := range s.w.stateOf("prod").Machines {
				if readout.Of(m.Ready).Reason == "ChangeRefused" {
					s.w.monitor.breach("%s: %s", name, statetest.Message(m.Ready))
				}
			}
		})
		s.cluster.reboot++
		s.commitFile("firewall.yaml", s.firewallListing())
		s.requireResult(clusterstate.ResultSuccess)
	}, onTwoNetworks)
}

// lowerNetwork sorts before the endpoints, so etcd and the kubelets use it without any setting.
const lowerNetwork = "10.0.0.0/24"

func lowerAddress(m *model.Machine) string { return strings.Replace(m.IP, "10.0.1.", "10.0.0.", 1) }

func TestFirewall_ChangeFailsIfItAddsANetworkThatIsClosed(t *testing.T) {
	t.Parallel()
	for subnet, want := range map[string]clusterstate.Result{"10.0.1.0/24": clusterstate.ResultFailure, "10.0.0.0/16": clusterstate.ResultSuccess} {
		play(t, 3, 0, func(s *scenario) {
			others := fleettest.ClusterRules(machineNetwork, fleettest.EtcdClientPort, fleettest.EtcdPeerPort)
			s.commitFile("controlplane.yaml", fleettest.FirewallPatch("0.0.0.0/0")+others+etcdRules(subnet))
			s.requireResult(clusterstate.ResultSuccess)
			s.eachSecond(func() {
				for _, m := range s.cluster.c.Machines {
					m.SecondIP = ""
					if m.Active.Has("vm.max_map_count") {
						m.SecondIP = lowerAddress(m)
					}
				}
			})
			s.pushLive()
			message := s.requireResult(want).Sync.Message
			if want == clusterstate.ResultFailure {
				require.Contains(s.t, message, "closes TCP ports 2379 and 2380 (etcd) to it")
				s.sleep(10 * time.Minute)
			}
			s.judgeNextBoot()
		}, unreported)
	}
}

func onLowerNetwork(s *scenario) {
	for _, m := range s.cluster.c.Machines {
		m.SecondIP = lowerAddress(m)
	}
}

// lowerFirewall is correct for machines that are also on lowerNetwork.
func lowerFirewall() string {
	return fleettest.FirewallPatch("0.0.0.0/0") + fleettest.PortRule("0.0.0.0/0", fleettest.APIServerPort) +
		fleettest.PortRule("10.0.0.0/16", fleettest.FlannelPort) +
		fleettest.ClusterRules(lowerNetwork, fleettest.APIServerPort, fleettest.FlannelPort)
}

func TestFirewall_MachineThatIsDownKeepsItsOtherNetwork(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.cluster.reboot++
		s.commitFile("controlplane.yaml", lowerFirewall())
		s.requireResult(clusterstate.ResultSuccess)
		s.judgeNextBoot()

		s.locked(s.machine("cp-3").PowerOff)
		s.sleep(5 * time.Minute)
		require.NotContains(s.t, s.problems(), "PortClosed")
	}, onLowerNetwork, unreported)
}

func TestFirewall_PrintsNoPatchWithAnEncryptedAddress(t *testing.T) {
	t.Parallel()
	const address = "192.168.50.177" // Scenarios share their identities, so no other one may use it.
	play(t, 3, 0, func(s *scenario) {
		const file = "clusters/prod/cluster.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{file: all.yaml}", "{file: all.yaml}, {file: names.yaml.age}", 1)
		s.fleet.bad["clusters/prod/names.yaml.age"] = s.keys.key.Encrypt("machine: {certSANs: [" + address + "]}\n")
		s.fleet.bad["clusters/prod/firewall.yaml"] = firewallMisplacing(fleettest.EtcdPeerPort)
		s.push("an encrypted address and a wrong rule")
		message := s.requireResult(clusterstate.ResultFailure).Sync.Message
		require.Contains(s.t, message, "closes TCP port 2380 (etcd)")
		require.NotContains(s.t, message, "(hidden)")
		require.NotContains(s.t, message, address)
	}, onTwoNetworks, func(s *scenario) { s.machine("cp-2").SecondIP = address }, unreported)
}
