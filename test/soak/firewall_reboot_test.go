package soak

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

const heldByFirewall = "its etcd may not reconnect"

// behindClosedEtcd plays a script with each driver, on three control planes whose firewall closes etcd.
func behindClosedEtcd(t *testing.T, script func(*scenario)) {
	t.Helper()
	for driver, setup := range drivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.requireResult(clusterstate.ResultSuccess)
				s.closeEtcd()
				s.push("no annotation")
				s.requireResult(clusterstate.ResultSuccess)
				script(s)
			}, setup, unreported)
		})
	}
}

// messagesAfterWork lets the driver do what it can, and returns the messages of the cluster and its machines.
func (s *scenario) messagesAfterWork() string {
	if s.noAgent {
		s.apply(nil)
	} else {
		s.sleep(20 * time.Minute)
	}
	state := s.state()
	text := statetest.Message(state.Ready)
	for _, name := range s.cluster.names() {
		text += "\n" + statetest.Message(state.Machines[name].Ready)
	}
	return text
}

// addPrintedPatch adds the first patch in a message to the firewall of the next commit.
func (s *scenario) addPrintedPatch(message string) {
	found := regexp.MustCompile(`add the patch (\{[^;]*\})`).FindStringSubmatch(message)
	require.NotNil(s.t, found, message)
	s.fleet.bad["clusters/prod/controlplane.yaml"] += "---\n" + found[1] + "\n"
}

func TestFirewall_ClosedEtcdHoldsAConfigReboot(t *testing.T) {
	t.Parallel()
	behindClosedEtcd(t, func(s *scenario) {
		const remedy = "revert the change that needs a reboot"
		changeWithReboot(s)
		require.Contains(s.t, s.applyPlanText(), heldByFirewall)
		message := s.messagesAfterWork()
		require.Empty(s.t, s.calls("reboot"))
		require.Contains(s.t, message, remedy)

		s.addPrintedPatch(message)
		s.push("the patch alone")
		require.Contains(s.t, s.messagesAfterWork(), remedy)

		s.cluster.reboot--
		s.push("the revert")
		s.requireResult(clusterstate.ResultSuccess)
		require.Empty(s.t, s.calls("reboot"))
		changeWithReboot(s)
		s.requireResult(clusterstate.ResultSuccess)
		require.Len(s.t, s.calls("reboot"), 3)
	})
}

func TestFirewall_ClosedEtcdHoldsAnUpgrade(t *testing.T) {
	t.Parallel()
	for name, reboots := range map[string]int{"alone": 0, "with a config": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			behindClosedEtcd(t, func(s *scenario) {
				s.cluster.reboot += reboots
				upgradeTalos(s)
				require.Contains(s.t, s.applyPlanText(), heldByFirewall)
				message := s.messagesAfterWork()
				require.Empty(s.t, s.journal("install", "reboot"))
				require.Contains(s.t, message, heldByFirewall)

				s.cluster.reboot -= reboots
				s.addPrintedPatch(message)
				s.push("the patch")
				require.NotContains(s.t, s.applyPlanText(), heldByFirewall)
				s.requireResult(clusterstate.ResultSuccess)
				require.Len(s.t, s.calls("reboot"), 3)
			})
		})
	}
}

func TestFirewall_PatchRepairsEtcdAfterAPowerCut(t *testing.T) {
	t.Parallel()
	behindClosedEtcd(t, func(s *scenario) {
		s.locked(func() { s.machine("cp-1").TouchedAt = time.Now(); s.machine("cp-1").PowerCycle() })
		s.sleep(time.Minute)
		require.Contains(s.t, s.messagesAfterWork(), "cp-1 is an etcd voter but is not healthy")
		s.addPrintedPatch(s.conditions())
		s.push("the patch")
		s.requireResult(clusterstate.ResultSuccess)
		require.Empty(s.t, s.calls("reboot"))
	})
}

func TestFirewall_SignedRebootWarnsOfClosedEtcd(t *testing.T) {
	t.Parallel()
	behindClosedEtcd(t, func(s *scenario) {
		reboot := s.signAction("reboot", "cp-1", "")
		require.Regexp(s.t, `closes TCP port 2380 \(etcd\)`, s.planOfOperation(reboot).Warnings)
		s.messagesAfterWork()
		require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"))

		s.addPrintedPatch(s.conditions())
		s.push("the patch")
		s.requireResult(clusterstate.ResultSuccess)
	})
}

func TestFirewall_ShutdownWarnsOfClosedEtcd(t *testing.T) {
	t.Parallel()
	behindClosedEtcd(t, func(s *scenario) {
		shutdown := s.sign(s.cluster.c, shutdownBody(s.cluster), true, time.Hour)
		require.Regexp(s.t, `closes TCP port 2380 \(etcd\)`, s.planOfOperation(shutdown).Warnings)
	})
}

// rebootBehindClosedEtcd lets a config change reboot one control plane, whose rollback then waits. It returns that machine.
func (s *scenario) rebootBehindClosedEtcd() string {
	s.allowLostPath()
	changeWithReboot(s)
	require.Contains(s.t, s.messagesAfterWork(), "is being rolled back")
	delete(s.fleet.bad, "clusters/prod/cluster.yaml")
	rebooted := s.calls("reboot")
	require.Len(s.t, rebooted, 1)
	return rebooted[0]
}

func TestFirewall_PatchRepairsEtcdInsteadOfARollback(t *testing.T) {
	t.Parallel()
	behindClosedEtcd(t, func(s *scenario) {
		name := s.rebootBehindClosedEtcd()
		s.addPrintedPatch(s.conditions())
		s.push("the patch")
		message := s.messagesAfterWork()
		require.Contains(s.t, message, name+" is in sync with Git")
		require.Contains(s.t, message, heldByFirewall)
		require.Len(s.t, s.calls("reboot"), 1)

		s.cluster.reboot--
		s.push("the revert")
		s.requireResult(clusterstate.ResultSuccess)
		require.Equal(s.t, []string{name, name}, s.calls("reboot"))
	})
}

// The member is unhealthy until this reboot, so the reboot cannot wait for it.
func TestFirewall_PatchWithARevertRebootsTheMember(t *testing.T) {
	t.Parallel()
	behindClosedEtcd(t, func(s *scenario) {
		name := s.rebootBehindClosedEtcd()
		s.cluster.reboot--
		s.addPrintedPatch(s.conditions())
		s.push("the revert and the patch")
		s.requireResult(clusterstate.ResultSuccess)
		require.Equal(s.t, []string{name, name}, s.calls("reboot"))
	})
}

// The last member finds every port closed, and its previous config opens its own.
func TestFirewall_RollsBackTheChangeThatClosedEtcd(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.allowLostPath()
		s.fleet.bad["clusters/prod/controlplane.yaml"] = firewallWithout(fleettest.EtcdPeerPort)
		changeWithReboot(s)
		s.sleep(90 * time.Minute)
		require.Empty(t, s.unhealthyMachines(), s.describeCommit())
		require.Contains(t, s.describeMachines(), "was rolled back")
	}, unreported)
}
