package soak

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
)

// handOver moves to the other computer, adopts the cluster as the status says, and waits until it is at rest.
func (s *scenario) handOver() {
	s.t.Helper()
	require.True(s.t, s.takeTurn())
	s.awaitConverged()
}

// signUnnamedAdoption signs a cluster adoption that names no state.
func (s *scenario) signUnnamedAdoption() string {
	adoption := schema.AdoptionOf(s.w.fleetAt(s.w.git.Tip()).MachinesOf("prod"))
	body := fmt.Sprintf("  kind: adopt-cluster\n  adoptCluster:\n    machines: %d\n    digest: %q\n", adoption.Machines, adoption.Digest)
	name := s.sign(s.cluster.c, body, false, 24*time.Hour)
	s.push(name)
	return name
}

func (s *scenario) awaitManagedElsewhere() {
	s.t.Helper()
	s.awaitStatus("cp-1", "^ManagedElsewhere")
	s.sleep(time.Minute)
}

func (s *scenario) requireSkipped(name, why string) {
	s.t.Helper()
	require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationSkipped).Message), why)
}

func TestHands_FinishedShutdownIsNotRepeated(t *testing.T) {
	t.Parallel()
	for name, sign := range map[string]func(*scenario) string{
		"names its state": func(s *scenario) string { return s.typed("ichor cluster shutdown prod") },
		"names no state":  func(s *scenario) string { return s.signClusterShutdown(s.cluster) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.handOver()
				shutdown := sign(s)
				s.powerCycleCluster(shutdown)

				s.handOver()
				s.requireSkipped(shutdown, "state ID")
				s.sleep(30 * time.Minute)
				require.Equal(s.t, []string{"w-1", "cp-1"}, s.calls("shutdown"))
				require.Empty(s.t, s.outcome().Problems)

				s.awaitOperation(s.typed("ichor node reboot w-1"), clusterstate.OperationCompleted)
				s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationCompleted)
			})
		})
	}
}

// The first computer cannot see whose the machines are while they are off.
func TestHands_ComputerReturnsWhileTheClusterIsOff(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.handOver()
		shutdown := s.signClusterShutdown(s.cluster)
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)

		s.switchComputer()
		s.awaitOperation(shutdown, clusterstate.OperationRefused)
		s.powerUpAll()
		s.awaitManagedElsewhere()
		require.True(s.t, s.adoptAsPrinted(s.cluster))
		s.awaitConverged()
		require.Equal(s.t, []string{"w-1", "cp-1"}, s.calls("shutdown"))
	})
}

func TestHands_OperationPushedAfterTheTakeoverIsSkipped(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.handOver()
		reboot := s.signAction("reboot", "w-1", "")
		s.awaitOperation(reboot, clusterstate.OperationCompleted)

		// The first computer has a clone without that file until it has taken the cluster back.
		unpushed := maps.Clone(s.fleet.operations)
		delete(s.fleet.operations, "operations/"+reboot+".yaml")
		delete(s.fleet.operations, "operations/"+reboot+".yaml.sig")
		s.push("without " + reboot)
		s.handOver()
		maps.Copy(s.fleet.operations, unpushed)
		s.push("with " + reboot)

		s.requireSkipped(reboot, "before this state took over")
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	})
}

func TestHands_ReturningAgentReplaysNoAdoption(t *testing.T) {
	t.Parallel()
	for name, adopt := range map[string]func(*scenario) string{
		"names its state": func(s *scenario) string { return s.typed("ichor cluster adopt prod") },
		"names no state":  (*scenario).signUnnamedAdoption,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				s.switchComputer()
				s.awaitManagedElsewhere()
				adoption := adopt(s)
				s.awaitOperation(adoption, clusterstate.OperationCompleted)
				s.awaitConverged()

				calls := s.callsFromNow()
				s.switchComputer()
				s.requireSkipped(adoption, "state ID")
				s.sleep(time.Hour)
				require.Empty(s.t, calls())
				require.Equal(s.t, "ManagedElsewhere", readout.Of(s.state().Machines["w-1"].Ready).Reason)

				require.True(s.t, s.adoptAsPrinted(s.cluster))
				s.awaitConverged()
			})
		})
	}
}

// A colleague's private state has never managed the machines, and must not take them with the team's file.
func TestHands_LaptopIgnoresAnAdoptionThatNamesNoState(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.switchComputer()
		s.apply(nil)
		adoption := s.signUnnamedAdoption()
		calls := s.callsFromNow()
		require.NotContains(s.t, s.applyPlanText(), "it is signed")
		s.apply(nil)
		s.requireSkipped(adoption, "pass --state")
		require.Empty(s.t, calls())

		s.typed("ichor cluster adopt prod")
		s.requireApplied(clusterstate.ResultSuccess, "")
	}, withoutAgent)
}

// Until the rollout has changed the machines, both states take them for their own.
func TestHands_OperationDuringAnUnfinishedTakeover(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.typed("ichor cluster adopt prod")
		named := s.typed("ichor backup now --cluster prod")
		unnamed := s.sign(s.cluster.c, "  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: "+backupName+"\n", false, time.Hour)
		s.push(unnamed)
		s.awaitOperation(named, clusterstate.OperationCompleted)
		s.requireSkipped(unnamed, "names another Ichor instance")

		s.switchComputer()
		s.requireSkipped(named, "was signed for state ID")
	}, withBackups)
}

func TestHands_AgentKilledDuringATakeover(t *testing.T) {
	t.Parallel()
	for point := 1; point <= 60; point += 12 {
		t.Run(fmt.Sprint(point), func(t *testing.T) {
			t.Parallel()
			play(t, 1, 0, func(s *scenario) {
				s.handOver()
				reboot := s.signAction("reboot", "cp-1", "")
				s.awaitOperation(reboot, clusterstate.OperationCompleted)
				s.switchComputer()
				s.awaitManagedElsewhere()
				require.True(s.t, s.adoptAsPrinted(s.cluster))
				s.await("the adoption to arrive", func(*clusterstate.State) bool { return true })
				p := s.hosts[0].process
				p.after(point, p.kill)
				s.awaitConverged()
				s.requireSkipped(reboot, "state ID")
				require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"))
			})
		})
	}
}

// The first computer returns after a week, when its own record of the cluster is long out of date.
func TestLong_Hands_LaptopReturnsAfterAWeek(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		takeOver := func() {
			s.switchComputer()
			s.apply(nil)
			require.True(s.t, s.adoptAsPrinted(s.cluster))
			s.requireApplied(clusterstate.ResultSuccess, "")
		}
		s.requireApplied(clusterstate.ResultSuccess, "")
		takeOver()
		upgradeTalos(s)
		var reboots []string
		for range 7 {
			s.sleep(24 * time.Hour)
			reboots = append(reboots, s.typed("ichor node reboot w-1"))
			s.requireApplied(clusterstate.ResultSuccess, "")
		}
		before := s.calls("reboot")

		takeOver()
		for _, name := range reboots {
			s.requireSkipped(name, "was signed for state ID")
		}
		s.sleep(24 * time.Hour)
		require.Empty(s.t, s.apply(nil).Problems)
		require.Equal(s.t, before, s.calls("reboot"))
		_, snapshots := s.listed(s.cluster.c)
		require.Less(s.t, time.Since(snapshots[0].Time), time.Hour, "the backups continue")
	}, withoutAgent, withBackups, unreported)
}

// The returning state remembers members and machines that the other one has replaced.
func TestHands_ReturnsAfterLargerOperations(t *testing.T) {
	t.Parallel()
	for name, operate := range map[string]func(*scenario){
		"restore": func(s *scenario) {
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.awaitOperation(fmt.Sprint("op-", s.operationsMade), clusterstate.OperationCompleted)
		},
		"removal": func(s *scenario) { s.wipeAndRemove("w-1") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 1, func(s *scenario) {
				s.awaitFirstSnapshot()
				s.handOver()
				operate(s)
				require.Empty(s.t, s.followStatus(time.Hour))

				calls := s.callsFromNow()
				s.handOver()
				s.sleep(30 * time.Minute)
				for _, call := range calls() {
					require.Contains(s.t, call, "ApplyConfiguration", "only the state's ID changes")
				}
				require.Empty(s.t, s.outcome().Problems)
			}, withBackups)
		})
	}
}

func TestHands_ReturnsAfterARotation(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.handOver()
		s.awaitRotated(s.signRotation(s.cluster, secretbundle.AuthorityTalos))
		require.Empty(s.t, s.followStatus(time.Hour))

		s.switchComputer()
		s.sleep(5 * time.Minute)
		require.Contains(s.t, s.hosts[0].process.log.String(), "a new and empty one")

		s.locked(func() { s.w.idle = newStateStore("memory://new") })
		s.switchComputer()
		s.awaitManagedElsewhere()
		require.True(s.t, s.adoptAsPrinted(s.cluster))
		s.awaitConverged()
	})
}

func TestHands_RebuildIsNotRepeatedAfterAnotherWipe(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.switchComputer()
		s.apply(nil)
		s.switchComputer()
		s.eraseEtcd("cp-1")
		s.apply(nil)
		bootstrap := s.typed("ichor cluster bootstrap cp-1")
		s.apply(nil)

		s.resetToMaintenance(s.machine("cp-1"))
		s.approveNow(s.machine("cp-1"))
		s.switchComputer()
		s.apply(nil)
		s.requireSkipped(bootstrap, "was signed for state ID")
		require.Equal(s.t, 2, s.etcdCount())
	}, withoutAgent, unreported)
}
