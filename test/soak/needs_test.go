package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/uplink"
)

var localTime = fleettest.TimeServerPatch(uplink.LocalTimeServer)

func withDefaultTiming(s *scenario) {
	s.w.spoil = func(_ *process, c *reconcile.Config) { c.Timing = core.DefaultTiming() }
}

// revertFiles takes back what a test has put into Git, and requires that this repairs the cluster.
func (s *scenario) revertFiles() {
	clear(s.fleet.bad)
	s.cluster.spoiled = ""
	s.push("the revert")
	s.requireResult(clusterstate.ResultSuccess)
	s.judgeNextBoot()
}

func TestNeeds_MistakeReachesOneMachine(t *testing.T) {
	t.Parallel()
	gateway, names := fleettest.GatewayPatch(uplink.DeadGateway), fleettest.NameServerPatch(uplink.DeadNameServer)
	for name, mistake := range map[string]struct{ patch, cause string }{
		"a wrong gateway":                    {gateway, "none of its time servers answers"},
		"a dead name server":                 {names, "the lookup of its time servers fails"},
		"a wrong gateway with local time":    {gateway + "---\n" + localTime, "cannot connect to the registry"},
		"a dead name server with local time": {names + "---\n" + localTime, "the lookup of the registry"},
	} {
		for driver, setup := range drivers {
			for mode, reboots := range map[string]int{"live": 0, "with a reboot": 1} {
				if reboots > 0 && !strings.Contains(name, "local time") {
					continue // Without the time, the boot itself fails.
				}
				t.Run(name+"/"+driver+"/"+mode, func(t *testing.T) {
					t.Parallel()
					play(t, 1, 2, func(s *scenario) {
						s.requireResult(clusterstate.ResultSuccess)
						s.cluster.reboot += reboots
						withPatch(mistake.patch)(s)
						s.push(name)
						require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, mistake.cause)
						require.Empty(s.t, s.calls("config-confirm"))
						require.Equal(s.t, []string{"cp-1"}, slices.Compact(append(s.calls("config-try"), s.calls("config-stage")...)))
						s.cluster.reboot -= reboots
						s.revertFiles()
					}, setup, unreported)
				})
			}
		}
	}
}

func TestNeeds_APIServerMustReachOtherKubelets(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitFile("controlplane.yaml", "cluster: {apiServer: {extraArgs: {"+model.FlagDialsHostnames+": '1'}}}\n")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "can no longer reach another machine's kubelet")
		require.Empty(s.t, s.calls("config-confirm"))
		s.revertFiles()
	}, unreported)
}

func TestNeeds_HarmlessChangePasses(t *testing.T) {
	t.Parallel()
	for name, world := range map[string]func(*model.Cluster){
		"without Internet access":         func(c *model.Cluster) { c.Offline = true },
		"with a rate-limited time server": func(c *model.Cluster) { c.TimeRateLimit = 8 * time.Second },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.locked(func() { world(s.cluster.c.Cluster) })
				withPatch(fleettest.NameServerPatch("10.0.1.53"))(s)
				s.push("another name server")
				s.requireResult(clusterstate.ResultSuccess)
				require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("config-try"))
				s.locked(func() { require.Equal(s.t, 2, s.machine("cp-1").TimeQueries, "one before the try, and one during it") })
			}, withDefaultTiming)
		})
	}
}

func TestNeeds_TimeIsTestedWithNTS(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		const note = "the time is tested only without NTS"
		withPatch(localTime)(s)
		s.push("a local time server")
		require.NotContains(s.t, s.applyPlanText(), note)
		s.requireResult(clusterstate.ResultSuccess)

		clear(s.fleet.bad)
		s.push("the default time server")
		require.Contains(s.t, s.applyPlanText(), note)
		s.requireResult(clusterstate.ResultSuccess)

		s.locked(func() { s.cluster.c.Offline = true }) // The registry's probe shows nothing then.
		withPatch(fleettest.GatewayPatch(uplink.DeadGateway))(s)
		s.push("a wrong gateway")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "none of its time servers answers a query without NTS any more")
		require.Len(s.t, s.calls("config-confirm"), 1)

		withPatch(fleettest.NameServerPatch(uplink.DeadNameServer))(s)
		s.push("a dead name server")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "the lookup of its time servers fails")
	}, asReference, withoutAgent, unreported)
}

// quorumRemedies returns the remedies of a lost quorum as one text.
func (s *scenario) quorumRemedies() string {
	s.sleep(10 * time.Minute)
	require.Equal(s.t, "EtcdUnhealthy", readout.Of(s.state().Ready).Reason)
	return statetest.Message(s.state().Ready)
}

func (s *scenario) cutPower(restart ...string) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			m.PowerOff()
			m.TouchedAt = time.Now()
		}
		for _, name := range restart {
			s.machine(name).PowerOn()
		}
	})
}

func TestQuorum_RepairComesBeforeARestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.closeEtcd()
		s.cutPower("cp-1", "cp-2", "cp-3")
		require.Regexp(s.t, "revert or correct the config of cp-1, cp-2, cp-3, because a firewall closes etcd's ports.*ichor restore", s.quorumRemedies())
		clear(s.fleet.bad)
		s.push("the revert")
		s.awaitReady()
	}, withBackups, unreported)
}

func TestQuorum_PowerComesBeforeARestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.cutPower("cp-1")
		s.await("a boot", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdUnhealthy" })
		require.Regexp(s.t, "bring back cp-2, cp-3.*ichor restore", statetest.Message(s.state().Ready))
		require.NotContains(s.t, statetest.Message(s.state().Ready), "wait for the boot")
		s.locked(func() { s.machine("cp-2").PowerOn(); s.machine("cp-3").PowerOn() })
		s.awaitReady()
	}, withBackups, unreported)
}

func TestNeeds_NewAddressMustPassTheOtherFirewalls(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commitFile("controlplane.yaml", fleettest.FirewallPatch("0.0.0.0/0")+fleettest.ClusterRules("10.0.1.0/28"))
		s.requireResult(clusterstate.ResultSuccess)
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], s.machine("w-1").IP, "10.0.1.99", 1) + "  patches: [{file: ../address.yaml}]\n"
		s.fleet.bad["clusters/prod/address.yaml"] = "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: 10.0.1.99/24}]\n"
		s.push("another address")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "the firewall of cp-1 closes TCP port 50001 (trustd) to it")
		require.Equal(s.t, []string{"cp-1"}, s.calls("config-confirm"))
	}, unreported)
}

func TestEndpoint_OfAPatchIsWatched(t *testing.T) {
	t.Parallel()
	const balancer = "10.0.1.99"
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.cluster.c.DeadEndpoint = balancer })
		s.sleep(3 * time.Minute)
		require.Contains(s.t, statetest.Message(s.state().Ready), "the cluster endpoint that a patch sets no longer answers")
		s.locked(func() { s.cluster.c.DeadEndpoint = "" })
		s.awaitReady()
	}, unreported, func(s *scenario) {
		s.fleet.bad["clusters/prod/all.yaml"] = s.cluster.patch() + "cluster: {controlPlane: {endpoint: 'https://" + balancer + ":6443'}}\n"
	})
}

func TestNeeds_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "a change that loses the registry", 1, func(s *scenario, arm func()) {
		s.locked(func() { s.w.monitor.reports = nil }) // The monitor does not know that this config is harmful.
		arm()
		withPatch(fleettest.GatewayPatch(uplink.DeadGateway) + "---\n" + localTime)(s)
		s.push("a wrong gateway")
		s.requireResult(clusterstate.ResultFailure)
		require.Empty(s.t, s.calls("config-confirm"))
		s.revertFiles()
	})
}

func TestNeeds_RegistryOutageAfterStagingBlocksNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		manualReboots(s)
		changeWithReboot(s)
		s.sleep(20 * time.Minute)
		s.locked(func() { s.cluster.c.Offline = true })
		s.cutPower("cp-1")
		s.sleep(5 * time.Minute)
		s.awaitReady()
		s.pushLive()
		s.requireResult(clusterstate.ResultSuccess)
	}, unreported)
}

func TestEndpoint_OfOneControlPlaneIsNotTheClusters(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowChange("service-account-issuer")
		s.patchOnly("cluster: {controlPlane: {endpoint: 'https://"+s.machine("cp-1").IP+":6443'}}\n", "cp-1")
		s.push("an endpoint for cp-1")
		s.requireResult(clusterstate.ResultSuccess)
		s.die("cp-1")
		s.sleep(5 * time.Minute)
		require.NotContains(s.t, s.problems(), "EndpointDown")
	}, unreported)
}

func TestNeeds_OneLostTimeQueryWaivesNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.TimeQueriesToLose = 1 })
		withPatch(fleettest.TimeServerPatch(model.DeadTimeServer))(s)
		s.push("a dead time server")
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "none of its time servers answers")
	}, withDefaultTiming, unreported)
}

func TestEndpoint_OfTheWorkersIsNotRemoved(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.approveReplacement()
		s.awaitStatus("cp-2", "^Ready")
		s.signAction("remove", "cp-1", thenReboot)
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationPaused).Message), "move the endpoint first")
	}, endpointOnFirstControlPlane, unreported, func(s *scenario) {
		s.fleet.bad["clusters/prod/controlplane.yaml"] = "cluster: {controlPlane: {endpoint: 'https://10.0.1.99:6443'}}\n"
	})
}

func TestQuorum_CorrectionReachesTheControlPlanesFirst(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.allowLostPath()
		withPatch(firewallWithout(fleettest.EtcdPeerPort))(s)
		s.push("a firewall without etcd's peer port")
		s.requireResult(clusterstate.ResultSuccess)
		delete(s.fleet.bad, "clusters/prod/cluster.yaml")
		s.cutPower("cp-1", "cp-2", "w-1", "w-2")
		s.sleep(10 * time.Minute)

		before := len(s.calls("config-try"))
		withPatch(firewallWithout(fleettest.EtcdPeerPort) + fleettest.PortRule(machineNetwork, fleettest.EtcdPeerPort))(s)
		s.push("the missing rule")
		s.awaitStatus("cp-1", "^Ready")
		require.Equal(s.t, "cp-1", s.calls("config-try")[before])
		require.NotContains(s.t, s.problems(), "EtcdNoQuorum")
	}, unreported)
}
