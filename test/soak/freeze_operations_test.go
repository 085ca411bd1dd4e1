package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
)

func TestFreeze_RotationBringsNoWaitingChange(t *testing.T) {
	t.Parallel()
	rotate := func(s *scenario, setting string) {
		s.sleep(5 * time.Minute)
		name := s.signRotation(s.cluster, secretbundle.AuthorityTalos)
		s.sleep(time.Hour)
		op := s.operationNamed(name)
		require.Empty(s.t, s.having(setting))
		require.Equal(s.t, clusterstate.OperationCompleted, op.Phase)
	}
	t.Run("freeze", func(t *testing.T) {
		play(t, 1, 1, func(s *scenario) {
			s.freezeFor(aWeek)
			s.commit(livePatch)
			rotate(s, liveKey)
		}, unreported)
	})
	t.Run("staging", func(t *testing.T) {
		playWithStaging(t, func(s *scenario) {
			s.pauseStaging(true)
			s.share(2)
			rotate(s, sharedKey(2))
		}, unreported)
	})
}

// The worker serves pods, but a waiting upgrade keeps its status from Ready.
func TestFreeze_CoversAMachineAddedInIt(t *testing.T) {
	t.Parallel()
	for name, pending := range map[string]func(*scenario){
		"Kubernetes": func(s *scenario) { s.bump("v1.13.6", "v1.36.3") },
		"Talos":      func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.freezeFor(aWeek)
				pending(s)
				s.locked(func() { s.want(s.cluster, "w-2", schema.RoleWorker, true) })
				s.push("a new worker")
				s.sleep(time.Hour)
				require.Empty(t, s.unhealthyMachines())
				s.cluster.versions = versions{"v1.13.6", "v1.36.2"}
				s.commit(fileWith(liveKey))
				s.sleep(30 * time.Minute)
				require.Empty(t, s.having(liveKey), "reboots: %v", s.calls("reboot"))
			}, unreported)
		})
	}
}

func TestFreeze_AdoptionKeepsBackups(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.freezeFor(aWeek)
		s.sleep(time.Minute)
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
		adopted := time.Now()
		s.sleep(40 * time.Minute)
		require.True(t, s.snapshotList()[0].Time.After(adopted))
		require.True(t, s.succeedsWithin(time.Minute), s.describeMachines())
	}, unreported, withBackups)
}

// The machines must get the mark of their new state, or the previous one still runs operations on them.
func TestFreeze_AdoptionTakesOver(t *testing.T) {
	t.Parallel()
	for name, frozen := range map[string]bool{"frozen": true, "not frozen": false} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				if frozen {
					s.freezeFor(aWeek)
				}
				s.sleep(time.Minute)
				s.switchComputer()
				s.awaitManagedElsewhere()
				s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
				s.sleep(10 * time.Minute)
				name := s.signAction("reboot", "w-1", "")
				s.sleep(10 * time.Minute)
				op := s.operationNamed(name)
				require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
				s.awaitOperation(s.typed("ichor node reboot cp-1"), clusterstate.OperationCompleted)
				s.switchComputer()
				s.sleep(15 * time.Minute)
				require.Equal(t, "ManagedElsewhere", readout.Of(s.state().Machines["w-1"].Ready).Reason)
			}, unreported)
		})
	}
}

// adoptWithAWaitingReboot takes the cluster over from a state in which a change waits for its reboot.
func (s *scenario) adoptWithAWaitingReboot() {
	s.commit(fileWith(liveKey))
	s.sleep(time.Minute)
	s.switchComputer()
	s.awaitManagedElsewhere()
	s.awaitOperation(s.typed("ichor cluster adopt prod"), clusterstate.OperationCompleted)
	s.sleep(30 * time.Minute)
}

// The machines keep the mark of their previous state until they reboot, and only one state may run an operation.
func TestFreeze_OneStateRunsAnOperationAfterAnAdoption(t *testing.T) {
	t.Parallel()
	for name, hold := range map[string]func(*scenario){
		"freeze":         func(s *scenario) { s.freezeFor(aWeek) },
		"manual reboots": func(s *scenario) { s.cluster.reboots = "manual" },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				hold(s)
				s.adoptWithAWaitingReboot()
				name := s.signAction("restart-service", "w-1", "    service: kubelet\n")
				s.sleep(10 * time.Minute)
				first := s.operationNamed(name).Phase
				s.switchComputer()
				s.sleep(15 * time.Minute)
				second := s.operationNamed(name).Phase
				require.False(t, first == clusterstate.OperationCompleted && second == clusterstate.OperationCompleted, "both states ran it")
			}, unreported)
		})
	}
}

// The adoption was signed before this commit, so it cannot take the commit through the freeze.
func TestFreeze_AdoptionLetsNoLaterCommitThrough(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.freezeFor(aWeek)
		s.adoptWithAWaitingReboot()
		s.commit(sysctl(swappiness))
		s.sleep(30 * time.Minute)
		require.Empty(t, s.having(swappiness), s.describeCommit())
	}, unreported)
}
