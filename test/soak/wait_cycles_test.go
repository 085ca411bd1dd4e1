package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

// Each rule of admission that waits for a recovery could wait for ever if only the change that it holds
// brings that recovery. These scenarios put each rule into that position.

// configFault is a cluster that stays unhealthy until a config changes.
type configFault struct {
	controlPlanes, workers int
	setup                  []func(*scenario)
	// cause brings the fault about, and correct edits the files so that they end it.
	cause, correct func(*scenario)
}

const withoutDiscovery = "cluster: {discovery: {enabled: false}}\n"

// withNodesOffEtcdsNetwork starts a cluster whose new control planes know no address on which etcd listens.
func withNodesOffEtcdsNetwork(s *scenario) {
	onTwoNetworks(s)
	s.unready = true
	s.fleet.bad["clusters/prod/private.yaml"] = s.cluster.nodeIPPatch(machineNetwork) + withoutDiscovery
	s.fleet.bad["clusters/prod/firewall.yaml"] = "machine: {}\n"
}

func (s *scenario) moveNodesToEtcdsNetwork() {
	s.fleet.bad["clusters/prod/private.yaml"] = s.cluster.nodeIPPatch(privateNetwork) + withoutDiscovery
}

// brokenByHand edits machines during a pause. The end of the pause is the correction.
func brokenByHand(controlPlanes, workers int, patch string, edited, rebooted []string) configFault {
	return configFault{
		controlPlanes: controlPlanes, workers: workers,
		cause: func(s *scenario) {
			s.pauseCluster()
			s.locked(func() {
				for _, name := range edited {
					s.patchByHand(s.machine(name), patch)
				}
				for _, name := range rebooted {
					s.machine(name).PowerCycle()
				}
			})
		},
		correct: func(s *scenario) { clear(s.fleet.bad) },
	}
}

func configFaults() map[string]configFault {
	controlPlanes, workers := []string{"cp-1", "cp-2", "cp-3"}, []string{"w-1", "w-2"}
	return map[string]configFault{
		"joiners do not find etcd": {
			controlPlanes: 3, workers: 1, setup: []func(*scenario){withNodesOffEtcdsNetwork},
			cause: func(*scenario) {}, correct: (*scenario).moveNodesToEtcdsNetwork,
		},
		"a firewall refuses joiners": {
			controlPlanes: 1, workers: 1,
			cause: func(s *scenario) {
				s.commitFile("controlplane.yaml", s.firewallFor("cp-1", "w-1"))
				s.requireResult(clusterstate.ResultSuccess)
				s.cluster.count = 3
				s.locked(func() {
					s.want(s.cluster, "cp-2", schema.RoleControlPlane, true)
					s.want(s.cluster, "cp-3", schema.RoleControlPlane, true)
				})
				s.push("two more control planes")
			},
			correct: func(s *scenario) {
				s.fleet.bad["clusters/prod/controlplane.yaml"] = s.firewallFor("cp-1", "cp-2", "cp-3", "w-1")
			},
		},
		"control planes refuse the workers": brokenByHand(3, 2, firewallWithout(fleettest.TrustdPort), controlPlanes, workers),
		"firewalls cut a member off":        brokenByHand(3, 1, firewallWithout(fleettest.EtcdPeerPort), controlPlanes, controlPlanes[2:]),
		"all workers fail":                  brokenByHand(1, 2, kubeletFlag(model.FlagStopsKubelet), workers, nil),
		"all workers fail at boot":          brokenByHand(1, 2, fileWith(model.SettingStopsBoot), workers, workers),
		"two API servers fail":              brokenByHand(3, 1, apiServerFlag(model.FlagStopsAPIServer), controlPlanes[1:], nil),
		"all API servers fail":              brokenByHand(3, 1, apiServerFlag(model.FlagStopsAPIServer), controlPlanes, nil),
		"a member's etcd fails":             brokenByHand(3, 1, etcdFlag(model.FlagStopsEtcd), controlPlanes[2:], controlPlanes[2:]),
	}
}

// companions are what else the correcting commit changes. Each has further rules, and may have to go first.
var companions = map[string]func(*scenario){
	"alone":                     func(*scenario) {},
	"with a reboot":             func(s *scenario) { s.cluster.reboot = 1 },
	"with a Talos version":      func(s *scenario) { s.cluster.versions = versions{"v1.13.7", "v1.36.2"} },
	"with a Kubernetes version": func(s *scenario) { s.cluster.versions = versions{"v1.13.6", "v1.36.3"} },
}

// decisions follow the printed remedy where Ichor stops on purpose.
var decisions = map[string]func(*scenario){
	// Ichor upgrades no failing machine by itself.
	"all workers fail at boot/with a Talos version": func(s *scenario) { s.upgradeAsPrinted("w-1", "w-2") },
	"a member's etcd fails/with a Talos version":    func(s *scenario) { s.upgradeAsPrinted("cp-3") },
	// A healthy member is not rebooted while a firewall closes etcd.
	"firewalls cut a member off/with a reboot": func(s *scenario) {
		require.Contains(s.t, s.describeMachines(), "revert the change that needs a reboot")
		s.cluster.reboot = 0
		s.push("the firewall alone")
	},
}

func (s *scenario) upgradeAsPrinted(names ...string) {
	for _, name := range names {
		require.Contains(s.t, s.describeMachines(), "ichor node upgrade "+name)
		s.awaitOperation(s.signUpgrade(s.cluster, name, ""), clusterstate.OperationCompleted)
	}
}

func TestWaits_NoneDependsOnTheChangeThatItHolds(t *testing.T) {
	t.Parallel()
	for name, fault := range configFaults() {
		for companion, add := range companions {
			t.Run(fmt.Sprintf("%s/%s", name, companion), func(t *testing.T) {
				t.Parallel()
				play(t, fault.controlPlanes, fault.workers, func(s *scenario) {
					fault.cause(s)
					s.sleep(20 * time.Minute)
					require.NotEmpty(s.t, s.unhealthyMachines(), "the fault has no effect")
					fault.correct(s)
					add(s)
					s.push("the correction")
					succeeded := func() bool { return s.read().OutcomeOf(s.w.git.Tip()).Result == clusterstate.ResultSuccess }
					if decide := decisions[name+"/"+companion]; decide != nil {
						s.sleep(30 * time.Minute)
						decide(s)
					}
					require.True(s.t, s.until(2*time.Hour, succeeded), "it waits: %s", s.describeMachines())
					require.Empty(s.t, s.unhealthyMachines())
				}, append(fault.setup, unreported)...)
			})
		}
	}
}

func (s *scenario) unhealthyMachines() (names []string) {
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			if m.NotReady() != "" || m.LockedOut() {
				names = append(names, m.Name)
			}
		}
	})
	return names
}

func (s *scenario) describeMachines() string {
	c := s.read()
	text := c.Message
	for _, m := range c.Machines {
		text += fmt.Sprintf("\n%s: %s", m.Reason, m.Message)
	}
	return text
}

func TestJoin_NamesTheAddressesThatItTries(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.sleep(15 * time.Minute)
		joiner, member := machineIn(s.read(), "cp-2"), s.machine("cp-1")
		require.Equal(s.t, "JoinStuck", joiner.Reason)
		require.Contains(s.t, joiner.Message, member.IP+", but etcd listens only on "+member.SecondIP)
		require.Contains(s.t, s.shownRemedies(), "nodeIP.validSubnets")

		s.moveNodesToEtcdsNetwork()
		s.push("the remedy")
		s.requireSuccess()
	}, withNodesOffEtcdsNetwork)
}
