package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/exclusion"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

// restoreWithout loses control planes, and restores the cluster without them.
func (s *scenario) restoreWithout(lost ...string) {
	s.awaitFirstSnapshot()
	for _, name := range lost {
		s.die(name)
	}
	s.sleep(5 * time.Minute)
	require.True(s.t, s.restore(s.cluster, 0, ""))
	done := s.awaitOperation("op-1", clusterstate.OperationCompleted)
	require.Contains(s.t, display.Text(done.Message), "must stay off until its disk is wiped")
	require.NotContains(s.t, display.Text(done.Message), "match no known machine")
	s.requireKeptOff(lost...)
}

// requireKeptOff requires that the status does not ask for the machines to be started.
func (s *scenario) requireKeptOff(names ...string) {
	s.t.Helper()
	s.sleep(3 * time.Minute)
	var advised []string
	for _, p := range s.read().Problems {
		require.NotRegexp(s.t, "power|bring|start it", p.Remedy)
		if p.Reason == "Unreachable" {
			require.Contains(s.t, p.Remedy, "keep it off until its disk is wiped")
			advised = append(advised, p.Machines...)
		}
	}
	require.ElementsMatch(s.t, names, advised)
}

// revive starts dead machines with their disks, against the advice.
func (s *scenario) revive(names ...string) {
	s.locked(func() {
		s.w.monitor.split["prod"] = true
		for _, name := range names {
			m := s.machine(name)
			m.Dead, m.TouchedAt = false, time.Now()
			m.PowerOn()
		}
	})
}

// awaitSplit waits until the status names the stale side, and requires that backups continue from the other.
func (s *scenario) awaitSplit(stale, current string) {
	s.t.Helper()
	s.await("the split", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdSplit" })
	s.sleep(3 * time.Minute)
	require.Contains(s.t, statetest.Message(s.state().Ready), "is running again on "+stale+", and the current one is on "+current)
	require.NotContains(s.t, s.shownRemedies(), "restore")
	s.promptly(s.typed("ichor backup now --cluster prod"))
	_, snapshots := s.listed(s.cluster.c)
	require.GreaterOrEqual(s.t, snapshots[0].Revision, s.state().RaisedRevision, "the snapshot is of the stale side")
}

// rejoinAsPrinted follows the remedy of each machine, and requires that nothing else is wiped.
func (s *scenario) rejoinAsPrinted(names ...string) {
	s.t.Helper()
	before := s.calls("reset-ephemeral")
	for _, name := range names {
		s.awaitOperation(s.follow("etcd rejoin "+name), clusterstate.OperationCompleted)
		require.NotEqual(s.t, "EtcdSplit", readout.Of(s.state().Ready).Reason)
		require.False(s.t, exclusion.Recorded(s.state().Machines[name]))
	}
	require.Equal(s.t, slices.Concat(before, names), s.calls("reset-ephemeral"))
}

// reclaimAsPrinted signs the reclaim that the status prints for each removed machine, and deletes its file.
func (s *scenario) reclaimAsPrinted(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.awaitStatus(name, "^RemovedAndBack")
		require.Contains(s.t, s.shownRemedies(), "'ichor node reclaim "+name)
		s.awaitOperation(s.signAction("reclaim", name, s.reclaimBody(name)), clusterstate.OperationCompleted)
		require.NotEqual(s.t, "EtcdSplit", readout.Of(s.state().Ready).Reason)
		s.deleteFile(name)
	}
}

func (s *scenario) reclaimBody(name string) string {
	return "    confirm: " + name + "\n    reclaim:\n      mode: removed\n"
}

// replaceAsPrinted removes the lost cp-1 and cp-2, and adds two new control planes.
func (s *scenario) replaceAsPrinted() {
	s.removeAsPrinted("cp-1", "cp-2")
	for _, name := range []string{"cp-4", "cp-5"} {
		s.want(s.cluster, name, schema.RoleControlPlane, true)
	}
	s.push("two new control planes")
	s.awaitReady()
}

func (s *scenario) removeAsPrinted(names ...string) {
	for _, name := range names {
		s.awaitOperation(s.follow("node remove "+name+" --gone"), clusterstate.OperationCompleted)
	}
}

// returns are the ways in which cp-1 and cp-2 come back after a restore on cp-3. Each calls wait twice.
var returns = map[string]func(s *scenario, wait func()){
	"one at a time": func(s *scenario, wait func()) {
		for _, name := range []string{"cp-2", "cp-1"} {
			wait()
			s.revive(name)
			s.awaitStatus(name, "^MemberRemoved: a restore excluded "+name)
			s.rejoinAsPrinted(name)
		}
	},
	"both": func(s *scenario, wait func()) {
		wait()
		s.requireKeptOff("cp-1", "cp-2")
		s.revive("cp-1", "cp-2")
		wait()
		s.awaitSplit("cp-1, cp-2", "cp-3")
		s.rejoinAsPrinted("cp-1", "cp-2")
	},
	"both after one removal": func(s *scenario, wait func()) {
		s.removeAsPrinted("cp-2")
		wait()
		s.revive("cp-1", "cp-2")
		s.awaitSplit("cp-1, cp-2", "cp-3")
		s.rejoinAsPrinted("cp-1")
		wait()
		s.reclaimAsPrinted("cp-2")
	},
	"both after their replacement": func(s *scenario, wait func()) {
		s.replaceAsPrinted()
		wait()
		s.revive("cp-1", "cp-2")
		wait()
		s.awaitSplit("cp-1, cp-2", "cp-3")
		s.reclaimAsPrinted("cp-1", "cp-2")
	},
}

// requireKeepsRestoredEtcd restores the cluster on cp-3, plays a story, and requires that only that etcd is left.
func (s *scenario) requireKeepsRestoredEtcd(story func()) {
	s.restoreWithout("cp-1", "cp-2")
	restored := s.machine("cp-3")
	etcd, boot := restored.Etcd, restored.BootID()
	raised := s.state().RaisedRevision
	story()
	s.awaitReady()
	s.sleep(10 * time.Minute)

	want := "Healthy"
	s.locked(func() {
		if len(etcd.Members) < 3 {
			want = "Degraded EtcdMembersMissing"
		}
	})
	require.Equal(s.t, want, s.problems())
	_, snapshots := s.listed(s.cluster.c)
	require.GreaterOrEqual(s.t, snapshots[0].Revision, raised)
	s.locked(func() {
		require.Equal(s.t, boot, restored.BootID())
		require.Len(s.t, s.cluster.c.LiveEtcds(), 1)
		require.Same(s.t, etcd, s.cluster.c.LiveEtcds()[0])
	})
}

func TestExcluded_MachinesReturn(t *testing.T) {
	t.Parallel()
	for name, comeBack := range returns {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.requireKeepsRestoredEtcd(func() { comeBack(s, func() { s.sleep(10 * time.Minute) }) })
			}, withBackups, unreported)
		})
	}
}

// In the week after a restore, retention runs, the lost machines return, and two computers take turns.
func TestLong_Excluded_WeekAfterRestore(t *testing.T) {
	t.Parallel()
	const halfWeek = 7 * 12 * time.Hour
	play(t, 3, 0, func(s *scenario) {
		s.requireKeepsRestoredEtcd(func() {
			s.replaceAsPrinted()
			s.sleep(halfWeek)
			s.revive("cp-1", "cp-2")
			s.awaitSplit("cp-1, cp-2", "cp-3")
			s.reclaimAsPrinted("cp-1", "cp-2")
			s.handOver()
			s.sleep(halfWeek)
			s.handOver()
		})
	}, withBackups, unreported, drilling("0 * * * *", "keepLast: 3, keepDaily: 0", "30 4 * * *"))
}

// The other computer has restored etcd on the excluded machines. The first one's record must not outlive that.
func TestExcluded_RecordEndsWithAnotherStatesRestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.restoreWithout("cp-1", "cp-2")
		s.die("cp-3")
		s.revive("cp-1", "cp-2")
		s.switchComputer()
		s.awaitManagedElsewhere()
		s.typed("ichor node adopt cp-1")
		s.awaitOperation(s.typed("ichor node adopt cp-2"), clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.sleep(10 * time.Minute)

		s.revive("cp-3")
		s.switchComputer()
		s.sleep(10 * time.Minute)
		require.False(s.t, exclusion.Recorded(s.state().Machines["cp-1"]))
		require.False(s.t, exclusion.Recorded(s.state().Machines["cp-2"]))
		require.NotRegexp(s.t, "power off|rejoin cp-[12]", s.shownRemedies())
	}, withBackups, unreported)
}

func TestExcluded_StaleSideIsNeverTakenForTheCluster(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.restoreWithout("cp-1", "cp-2")
		member := s.state().Machines["cp-3"].MemberID
		s.die("cp-3")
		s.revive("cp-1", "cp-2")
		s.sleep(3 * time.Minute)
		_, before := s.listed(s.cluster.c)
		s.sleep(2 * time.Hour)

		_, after := s.listed(s.cluster.c)
		require.Equal(s.t, before[0].Name, after[0].Name)
		require.Equal(s.t, member, s.state().Machines["cp-3"].MemberID)
		require.Contains(s.t, s.shownRemedies(), "power off cp-1, cp-2")
		require.NotContains(s.t, s.shownRemedies(), "rejoin", "their data may be the last copy")

		s.revive("cp-3")
		s.rejoinAsPrinted("cp-1", "cp-2")
		s.awaitReady()
	}, withBackups, unreported)
}

func TestExcluded_WipedMachineCannotJoinTheStaleSide(t *testing.T) {
	t.Parallel()
	play(t, 5, 0, func(s *scenario) {
		lost := []string{"cp-1", "cp-2", "cp-3", "cp-4"}
		s.restoreWithout(lost...)
		s.revive(lost...)
		s.awaitSplit("cp-1, cp-2, cp-3, cp-4", "cp-5")
		require.NotContains(s.t, s.shownRemedies(), "rejoin")
		require.Contains(s.t, statetest.Message(s.state().Machines["cp-1"].Ready), "power off cp-4")
		s.die("cp-4")
		s.rejoinAsPrinted("cp-1", "cp-2", "cp-3")
	}, withBackups, unreported)
}

func TestExcluded_NextRestoreAccountsForThem(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.restoreWithout("cp-1", "cp-2")
		s.damageEtcd("cp-3")
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "--without cp-1 --without cp-2")

		s.revive("cp-1", "cp-2")
		s.sleep(5 * time.Minute)
		require.True(s.t, s.restoreWaiving(s.cluster, 0, "", true))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.awaitReady()
	}, withBackups, unreported)
}

func TestExcluded_RunDoesNotWaitForThem(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.die("cp-1")
		s.die("cp-2")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		requirePromptEnd := func(operation string) {
			s.apply(nil)
			op := s.operationNamed(operation)
			require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
			require.Less(s.t, time.Since(op.FinishedAt), 40*time.Second, operation)
		}
		requirePromptEnd("op-1")
		requirePromptEnd(s.typed("ichor node remove cp-1 --gone --cluster prod"))
	}, withBackups, withoutAgent, unreported)
}

func TestExcluded_AgentKilledWhileEndingASplit(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "the end of a split", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			s.restoreWithout("cp-1", "cp-2")
			s.revive("cp-1", "cp-2")
			s.await("the split", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdSplit" })
			rejoin, first := s.follow("etcd rejoin cp-1"), s.hosts[0].process
			killAtEffect(first, n)
			if op := s.awaitCompletedOrPaused(rejoin); op.Phase == clusterstate.OperationPaused {
				require.Contains(t, display.Text(op.Message), "then sign a new one with 'ichor etcd rejoin cp-1'")
				s.control(s.cluster, op, false, "")
				s.awaitOperation(rejoin, clusterstate.OperationCancelled)
				s.awaitOperation(s.follow("etcd rejoin cp-1"), clusterstate.OperationCompleted)
			}
			killed = first.isDead()
			first.after(0, nil)
			s.rejoinAsPrinted("cp-2")
			s.awaitReady()
			require.Equal(t, []string{"cp-1", "cp-2"}, s.calls("reset-ephemeral"))
		}, withBackups, unreported)
		return killed
	})
}
