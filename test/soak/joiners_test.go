package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func (s *scenario) succeedsWithin(limit time.Duration) bool {
	return s.until(limit, func() bool { return s.read().OutcomeOf(s.w.git.Tip()).Result == clusterstate.ResultSuccess })
}

// The new control planes are healthy, and join within minutes.
func TestJoiners_OnlyVoterAwaitsNewControlPlanes(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"reboot": func(s *scenario) { s.cluster.reboot = 1 },
		"Talos":  func(s *scenario) { s.cluster.versions = versions{"v1.13.7", "v1.36.2"} },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.cluster.count = 3
				s.locked(func() {
					s.want(s.cluster, "cp-2", schema.RoleControlPlane, true)
					s.want(s.cluster, "cp-3", schema.RoleControlPlane, true)
				})
				change(s)
				s.push("two more control planes, and a change")
				began := time.Now()
				var outage, first time.Duration
				s.eachSecond(func() {
					if !slices.ContainsFunc(s.cluster.c.Machines, (*model.Machine).Serves) {
						if outage += time.Second; first == 0 {
							first = time.Since(began)
						}
					}
				})
				require.True(t, s.succeedsWithin(2*time.Hour), s.describeMachines())
				s.locked(func() { require.Zero(t, outage, "no API server serves from %s after the commit", first) })
			}, unreported)
		})
	}
}

// Neither of two voters may reboot, so neither may have a staged config.
func TestJoiners_NothingIsStagedOnOneOfTwoVoters(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.twoVoters()
		s.commit(etcdFlag(model.FlagStopsEtcd))
		s.sleep(2 * time.Hour)
		staged := s.having(model.FlagStopsEtcd)
		for _, name := range staged {
			s.locked(s.machine(name).PowerCycle)
		}
		s.sleep(time.Hour)
		require.Empty(t, staged, "an hour after a power cut: %s", s.describeMachines())
	}, unreported)
}

// twoVoters leaves cp-1 and cp-2 as voters, and a third control plane that never joins.
func (s *scenario) twoVoters() {
	s.die("cp-3")
	s.awaitOperation(s.signAction("remove", "cp-3", "    gone: true\n"), clusterstate.OperationCompleted)
	s.locked(func() {
		s.want(s.cluster, "cp-4", schema.RoleControlPlane, true)
		s.machine("cp-4").PowerOff()
	})
	s.deleteFile("cp-3")
	s.sleep(5 * time.Minute)
}

func TestJoiners_OperationStagesNothingOnTwoVoters(t *testing.T) {
	t.Parallel()
	for name, sign := range map[string]func(*scenario){
		"reboot":  func(s *scenario) { s.signAction("reboot", "cp-1", "") },
		"upgrade": func(s *scenario) { s.signUpgrade(s.cluster, "cp-1", "") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.twoVoters()
				s.commit(etcdFlag(model.FlagStopsEtcd))
				s.sleep(5 * time.Minute)
				sign(s)
				s.sleep(30 * time.Minute)
				require.Empty(t, s.having(model.FlagStopsEtcd), s.describeCommit())
			}, unreported)
		})
	}
}

// A voter whose kubelet fails still runs its etcd member, so it cannot reboot either.
func TestJoiners_RepairStagesNothingOnTwoVoters(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.twoVoters()
		s.hangKubelet("cp-2")
		s.sleep(5 * time.Minute)
		s.commit(etcdFlag(model.FlagStopsEtcd))
		s.sleep(time.Hour)
		staged := s.having(model.FlagStopsEtcd)
		for _, name := range staged {
			s.locked(s.machine(name).PowerCycle)
		}
		s.sleep(time.Hour)
		require.Empty(t, staged, s.describeCommit())
	}, unreported)
}

// breakOnlyVoterAsAMemberJoins gives the only voter a config that stops its kubelet, and that lets cp-2 join.
func (s *scenario) breakOnlyVoterAsAMemberJoins() {
	s.commitFile("controlplane.yaml", s.firewallFor("cp-1", "w-1"))
	s.requireResult(clusterstate.ResultSuccess)
	s.cluster.count = 3
	s.locked(func() {
		s.want(s.cluster, "cp-2", schema.RoleControlPlane, true)
		s.want(s.cluster, "cp-3", schema.RoleControlPlane, true)
		s.machine("cp-3").PowerOff()
	})
	s.push("two more control planes")
	s.sleep(20 * time.Minute)
	s.fleet.bad["clusters/prod/controlplane.yaml"] = s.firewallFor("cp-1", "cp-2", "cp-3", "w-1")
	s.patchOnly("machine: {kubelet: {extraArgs: {"+model.FlagStopsKubelet+": '1'}}, files: [{path: /var/f, op: create, permissions: 0o644, content: a}]}", "cp-1")
	s.push("the firewall, and a faulty flag")
	s.sleep(40 * time.Minute)
}

// The rollback cannot reboot one of two voters, so each printed exit must end its wait.
func TestJoiners_JoinStrandsNoRollback(t *testing.T) {
	t.Parallel()
	for name, exit := range map[string]func(*scenario){
		"correct the commit": func(s *scenario) {
			s.fleet.bad["clusters/prod/pool.yaml"] = "machine: {files: [{path: /var/f, op: create, permissions: 0o644, content: a}]}"
			s.push("the correction, which needs no reboot")
			s.sleep(15 * time.Minute)
			require.Nil(s.t, statetest.Alone(s.state()).Rollback, s.describeCommit())
		},
		"shrink to one": func(s *scenario) {
			s.cluster.count = 1
			s.signAction("remove", "cp-3", "    gone: true\n")
			s.sleep(5 * time.Minute)
			s.signAction("remove", "cp-2", "")
		},
		"let cp-3 join": func(s *scenario) { s.powerUp("cp-3") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.breakOnlyVoterAsAMemberJoins()
				exit(s)
				s.sleep(time.Hour)
				operations := ""
				for _, op := range s.state().Operations {
					operations += fmt.Sprintln(op.Name, op.Phase, display.Text(op.Message))
				}
				require.Empty(t, s.having(model.FlagStopsKubelet), operations+s.describeCommit())
			}, unreported)
		})
	}
}

// The commit repairs nothing, so the machine does not keep it.
func TestJoiners_UnrelatedCommitKeepsAWaitingRollback(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{"live": livePatch, "reboot": fileWith(liveKey)} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.breakOnlyVoterAsAMemberJoins()
				s.fleet.bad["clusters/prod/all.yaml"] = patch
				s.push("an unrelated commit")
				s.sleep(30 * time.Minute)
				require.NotContains(t, s.having(liveKey), "cp-1", "an unhealthy machine confirms no change")
				require.Contains(t, s.describeMachines(), "kubelet is not healthy")
				require.Contains(t, s.describeMachines(), "let cp-3 join etcd")
				if patch == livePatch {
					require.Contains(t, s.shownRemedies(), "revert", s.describeCommit())
				}

				s.powerUp("cp-3")
				recovered := func() bool { return !slices.Contains(s.unhealthyMachines(), "cp-1") }
				require.True(t, s.until(90*time.Minute, recovered), s.describeCommit())
			}, unreported)
		})
	}
}

// addJoinersWhoseEtcdFails commits two control planes together with a flag that stops etcd.
func (s *scenario) addJoinersWhoseEtcdFails() {
	s.cluster.count = 3
	s.locked(func() {
		s.want(s.cluster, "cp-2", schema.RoleControlPlane, true)
		s.want(s.cluster, "cp-3", schema.RoleControlPlane, true)
	})
	s.commit(etcdFlag(model.FlagStopsEtcd))
	s.sleep(time.Hour)
	require.NotContains(s.t, s.having(model.FlagStopsEtcd), "cp-1")
	require.Empty(s.t, s.calls("reboot"))
	require.Contains(s.t, s.describeMachines(), "etcd fails on cp-2")
}

func TestJoiners_TheirFailureSparesTheOnlyVoter(t *testing.T) {
	t.Parallel()
	bringsTheFlag := func(s *scenario, command string) {
		require.Contains(s.t, s.describeMachines(), command)
		s.typed(command)
		s.awaitCallTo("reboot", "cp-1")
		require.Contains(s.t, s.having(model.FlagStopsEtcd), "cp-1", s.describeCommit())
	}
	for name, exit := range map[string]func(*scenario){
		"correction": func(s *scenario) {
			s.commit("")
			require.True(s.t, s.succeedsWithin(time.Hour), s.describeCommit())
		},
		"signed reboot": func(s *scenario) { bringsTheFlag(s, "ichor node reboot cp-1") },
		"signed upgrade": func(s *scenario) {
			s.bump("v1.13.7", "v1.36.2")
			s.sleep(10 * time.Minute)
			bringsTheFlag(s, "ichor node upgrade cp-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.addJoinersWhoseEtcdFails()
				exit(s)
			}, unreported)
		})
	}
}

// A machine that is down or booting does not show that its etcd fails.
func TestJoiners_TheirOutageReleasesNoEtcdSettings(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*model.Machine){
		"reboot":    (*model.Machine).PowerCycle,
		"power off": (*model.Machine).PowerOff,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.addJoinersWhoseEtcdFails()
				s.locked(func() {
					for _, joiner := range []string{"cp-2", "cp-3"} {
						s.machine(joiner).TouchedAt = time.Now()
						interrupt(s.machine(joiner))
					}
				})
				s.sleep(30 * time.Minute)
				require.NotContains(t, s.calls("config-stage"), "cp-1", s.describeCommit())
				require.Contains(t, s.describeMachines(), "ichor node reboot cp-1")
			}, unreported)
		})
	}
}

// The migration sets this hold for a release which changed no control plane until all had joined.
func TestJoiners_NewerIchorStartsNoWaitingReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.count = 3
		s.locked(func() {
			for _, name := range []string{"cp-2", "cp-3"} {
				s.want(s.cluster, name, schema.RoleControlPlane, true)
				s.machine(name).PowerOff()
			}
		})
		s.push("two more control planes")
		s.sleep(10 * time.Minute)
		s.hosts[0].process.kill("for an upgrade")
		s.commit(fileWith(liveKey))
		s.editState(func(state *clusterstate.State) {
			state.Machines["cp-1"].RebootHold = clusterstate.HoldForMember
		})
		s.sleep(time.Hour)
		require.Empty(t, s.having(liveKey))
		require.Contains(t, s.describeMachines(), "the reboot of cp-1 was on hold when Ichor was upgraded")

		s.awaitOperation(s.typed("ichor node reboot cp-1"), clusterstate.OperationCompleted)
		require.Contains(t, s.having(liveKey), "cp-1")
		require.Empty(t, s.state().Machines["cp-1"].RebootHold)
	}, unreported)
}
