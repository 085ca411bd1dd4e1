package soak

import (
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

const asGone = "    gone: true\n"

// withoutMonitor is for renames and recoveries, which the monitor does not follow.
func withoutMonitor(s *scenario) { s.w.unjudged = true }

func (s *scenario) resetToMaintenance(m *model.Machine) {
	s.locked(func() {
		m.PowerOff()
		m.WipeEtcd()
		m.Active = nil
		m.Persistent = nil
		m.TouchedAt = time.Now()
		m.PowerOn()
	})
	s.sleep(3 * time.Minute)
}

func (s *scenario) requireAtRest() {
	s.t.Helper()
	s.sleep(10 * time.Minute)
	require.True(s.t, readout.Of(s.state().Ready).Status, statetest.Message(s.state().Ready))
	for _, op := range s.state().Operations {
		require.True(s.t, op.Phase.Over(), "%s: %s", op.Name, display.Text(op.Message))
	}
}

// recoverOnto leaves a former worker as the only running control plane, as 'restore --recover-cluster' does.
func (s *scenario) recoverOnto(m *model.Machine) {
	s.powerOffForGood("cp-1")
	s.deleteFile(m.Name)
	s.locked(func() {
		m.PowerOff()
		m.Role = schema.RoleControlPlane
		m.Persistent = s.machine("cp-1").Persistent
		m.PowerOn()
	})
	s.sleep(3 * time.Minute)
	s.locked(m.Bootstrap)
	s.approveNow(m)
	s.sleep(10 * time.Minute)
	s.locked(func() { require.True(s.t, m.Serves()) })
}

func TestReuse_RestoreOntoAFormerWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.signBackup()
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		s.powerOffForGood("cp-1")
		m := s.machine("w-1")
		s.resetToMaintenance(m)
		s.deleteFile("w-1")
		s.locked(func() { m.Role = schema.RoleControlPlane })
		s.approveNow(m)
		s.sleep(10 * time.Minute)
		require.Nil(s.t, s.state().Revision.Refused)
	}, withBackups)
}

func TestReuse_BackupsAfterRecoveryOntoAWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.recoverOnto(s.machine("w-1"))
		s.signBackup()
		s.sleep(10 * time.Minute)
		require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed("op-1").Phase)
	}, withBackups, withoutMonitor)
}

func TestReuse_RemovalSparesAWorkerThatHoldsEtcd(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		m := s.machine("w-1")
		s.recoverOnto(m)
		var declared model.Machine
		s.locked(func() { declared = *m })
		declared.Role = schema.RoleWorker
		s.deleteFile("w-1")
		s.approveNow(&declared)
		s.sleep(time.Minute)
		s.signAction("remove", "w-1", "")
		s.sleep(10 * time.Minute)
		require.True(s.t, s.isConfigured(m), "the only etcd member was wiped")
	}, withoutMonitor)
}

func TestReuse_RoleChangeByAnotherToolInObserveMode(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.enterObserveMode()
		m := s.machine("w-1")
		s.resetToMaintenance(m)
		s.deleteFile("w-1")
		s.sleep(3 * time.Minute)
		s.locked(func() { m.Role = schema.RoleControlPlane })
		s.approveNow(m)
		s.sleep(5 * time.Minute)
		require.Nil(s.t, s.state().Revision.Refused)
	})
}

func TestReuse_CancelledRemovalKeepsARunningMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		removal := s.signAction("remove", "w-1", thenReboot)
		s.awaitCordons("w-1")
		successor := s.successorOf("w-1")
		s.approveNow(successor)
		s.requireRefusedBy("uuid-immutable")
		s.sleep(10 * time.Minute) // The drain times out.
		s.control(s.cluster, s.operationNamed(removal), false, "")
		s.sleep(15 * time.Minute)
		require.Equal(s.t, clusterstate.OperationCancelled, s.operationNamed(removal).Phase)
		require.False(s.t, s.isConfigured(successor), "two running machines have the hostname w-1")
	})
}

func TestReuse_RefusedRemovalKeepsARunningControlPlane(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		var member uint64
		s.locked(func() { member = s.machine("cp-3").Member })
		s.sign(s.cluster.c, nodeBody(s.machine("cp-3"), "remove", asGone+"    confirm: cp-3\n"), true, time.Minute)
		s.sleep(10 * time.Minute)
		s.push("a removal that has expired")
		successor := s.successorOf("cp-3")
		s.approveNow(successor)
		s.sleep(15 * time.Minute)
		s.locked(func() { require.True(s.t, s.machine("cp-1").Etcd.Has(member), "the healthy member was evicted") })
		require.False(s.t, s.isConfigured(successor))
	})
}

// As with --via-state, only the state has the removal.
func TestReuse_RemovalOutsideGitHoldsTheName(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		release := s.holdDrain("w-1")
		removal := s.signAction("remove", "w-1", thenReboot)
		s.awaitCordons("w-1")
		clear(s.fleet.operations)
		s.deleteFile("w-1")
		s.sleep(time.Minute)
		require.Equal(s.t, clusterstate.OperationRunning, s.operationNamed(removal).Phase)
		s.approveNow(s.successorOf("w-1"))
		s.sleep(time.Minute)
		release()
		s.sleep(20 * time.Minute)
		require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed(removal).Phase)
	})
}

func TestReuse_UndatedRemovalStays(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		m := s.machine("w-1")
		s.approveNow(m) // A recovery uses an approval without recording it.
		s.sleep(time.Minute)
		s.wipeAndRemove("w-1")
		clear(s.fleet.operations)
		s.push("prune")
		s.sleep(time.Minute)
		s.hosts[0].process.kill("for an upgrade")
		s.editState(func(state *clusterstate.State) {
			state.Machines["w-1"].RemovalCreated = time.Time{}
			state.Machines["w-1"].RemovalDated = false
		})
		s.sleep(10 * time.Minute)
		require.False(s.t, s.isConfigured(m))
	})
}

func TestReuse_PrunedRemovalHoldsNoName(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.powerOffForGood("w-1")
		s.deleteFile("w-1")
		s.approveNow(s.successorOf("w-1"))
		s.sleep(5 * time.Minute)
		require.Nil(s.t, s.state().Revision.Refused)
	}, func(s *scenario) { // The machine was removed and installed again two months ago.
		c := s.cluster.c
		created := time.Now().AddDate(0, -2, 0)
		body := nodeBody(s.machine("w-1"), "remove", thenReboot+"    confirm: w-1\n")
		s.addSigned(c, "old", fleettest.Operation("old", c.Name, c.keys.ID, created, created.Add(time.Hour), body), true)
	})
}

func TestReuse_SuccessorOfAShutDownMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.awaitOperation(s.typed("ichor node shutdown w-1"), clusterstate.OperationShutDown)
		s.powerOffForGood("w-1")
		s.signAction("remove", "w-1", asGone)
		s.approveNow(s.successorOf("w-1"))
		s.requireAtRest()
	})
}

func TestReuse_RenameOfARemovedMachineInstallsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.wipeAndRemove("w-1")
		const file = "clusters/prod/machines/w-1.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: w-1}", "{name: spare}", 1)
		s.push("a rename")
		s.sleep(10 * time.Minute)
		require.False(s.t, s.isConfigured(s.machine("w-1")))
	}, withoutMonitor)
}
