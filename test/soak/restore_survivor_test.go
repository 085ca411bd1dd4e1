package soak

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

const lateKey = "/registry/configmaps/default/late"

// eraseMajority writes a key, and then erases etcd's data on all but cp-1.
func (s *scenario) eraseMajority() {
	s.locked(func() {
		s.machine("cp-1").Etcd.Write(map[string]string{lateKey: "written"})
		for _, name := range []string{"cp-2", "cp-3"} {
			s.machine(name).WipeEtcd()
			s.machine(name).PowerCycle()
		}
	})
}

// loseMajority does that after the first snapshot, and waits until the status has noticed.
func (s *scenario) loseMajority() {
	s.awaitFirstSnapshot()
	s.eraseMajority()
	s.await("the advice to restore", func(state *clusterstate.State) bool {
		for _, r := range readout.Of(state.Ready).Message.Remedies() {
			if r.Runs("ichor", "restore") {
				return true
			}
		}
		return false
	})
}

func (s *scenario) hasLateKey() (found bool) {
	s.locked(func() {
		keys, err := s.machine("cp-1").Etcd.Read(lateKey)
		require.NoError(s.t, err)
		found = len(keys) == 1
	})
	return found
}

// preRestore returns the position of the oldest pre-restore snapshot among the listed ones, and its entry.
func (s *scenario) preRestore() (int, backup.Snapshot) {
	_, listed := s.listed(s.cluster.c)
	for n := len(listed) - 1; n >= 0; n-- {
		if listed[n].PreRestore {
			return n, listed[n]
		}
	}
	require.Fail(s.t, "there is no pre-restore snapshot")
	return 0, backup.Snapshot{}
}

func TestSurvivor_BackupThenRestoreLosesNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.loseMajority()
		require.Regexp(s.t, `database of cp-1.*'ichor backup now --cluster prod --follow'.*'ichor restore --live --cluster prod`, s.shownRemedies())
		s.signBackup()
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		require.True(s.t, s.hasLateKey())
	}, withBackups)
}

func TestSurvivor_RestoreWithoutQuorumCanBeUndone(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.loseMajority()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		done := s.awaitOperation("op-1", clusterstate.OperationCompleted)
		require.False(s.t, s.hasLateKey())
		nth, kept := s.preRestore()
		require.True(s.t, kept.Copied)
		require.True(s.t, kept.Drill.Passed)
		require.Contains(s.t, display.Text(done.Message), "the replaced database was stored as "+kept.Name)

		s.awaitReady()
		require.True(s.t, s.restore(s.cluster, nth, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		require.True(s.t, s.hasLateKey())
	}, withBackups)
}

func TestSurvivor_DamagedDatabaseIsRefused(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.loseMajority()
		s.locked(func() { s.machine("cp-1").DataDamaged = true })
		s.signBackup()
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Regexp(s.t, `no intact etcd database.*'ichor restore --live --cluster prod --accept-no-copy'`, display.Text(paused.Failure))
		_, listed := s.listed(s.cluster.c)
		require.False(s.t, listed[0].Copied)
		s.sleep(20 * time.Minute)
		require.NotContains(s.t, statetest.Message(s.state().Ready), "backup now", "scheduled attempts have failed meanwhile")

		require.True(s.t, s.restore(s.cluster, 0, ""))
		require.Contains(s.t, display.Text(s.awaitOperation("op-2", clusterstate.OperationCompleted).Message), "the replaced database was not kept")
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationCompleted).Message), "has since stored")
	}, withBackups)
}

func TestSurvivor_QuorumLostAfterTheSigningStillNeedsACopy(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.locked(func() {
			s.machine("cp-1").Inject(model.Fault{Method: "EtcdDatabase", Kind: model.Fail, Times: 1, Code: codes.Unavailable, Text: "connection reset"})
		})
		s.eraseMajority()
		s.control(s.cluster, s.awaitOperation("op-1", clusterstate.OperationPaused), true, "")
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationCompleted).Message), "the replaced database was stored")
	}, withBackups)
}

func TestSurvivor_UnreadableOneDoesNotCostTheCopyOfAnother(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.locked(func() {
			s.machine("cp-3").WipeEtcd()
			s.machine("cp-3").PowerCycle()
			s.machine("cp-2").Inject(model.Fault{Method: "EtcdDatabase", Kind: model.Fail, Code: codes.Unknown, Text: "input/output error"})
		})
		s.damageEtcd("cp-2")
		s.sleep(15 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Regexp(s.t, `may not be the newest data.*cp-2.*input/output error`, display.Text(paused.Failure))
		s.control(s.cluster, paused, false, "")
		s.awaitOperation("op-1", clusterstate.OperationCancelled)
		require.True(s.t, s.restoreWaiving(s.cluster, 1, "", true))
		require.Contains(s.t, display.Text(s.awaitOperation("op-3", clusterstate.OperationCompleted).Message), "the replaced database was stored")
	}, withBackups)
}

func TestRestore_ResumeTakesANewPreRestoreSnapshot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		_, listed := s.listed(s.cluster.c)
		key := "prod/" + listed[0].Name
		object, err := s.w.bucket.Get(s.t.Context(), key, "")
		require.NoError(s.t, err)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.w.bucket.Tamper(key, []byte("unreadable for now"))
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		s.w.bucket.Tamper(key, object.Data)
		var written int64
		s.locked(func() {
			s.machine("cp-1").Etcd.Write(map[string]string{lateKey: "written"})
			written = s.machine("cp-1").DatabaseRevision()
		})
		s.control(s.cluster, paused, true, "")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		_, listed = s.listed(s.cluster.c)
		require.True(s.t, slices.ContainsFunc(listed, func(one backup.Snapshot) bool { return one.PreRestore && one.Revision == written }))
	}, withBackups)
}

func TestRestore_InterruptedBeforeItsMarkerTakesANewPreRestoreSnapshot(t *testing.T) {
	t.Parallel()
	for _, point := range []string{"before get " + backup.MarkerKey, "before put " + backup.MarkerKey} {
		play(t, 1, 0, func(s *scenario) {
			s.requireApplied(clusterstate.ResultSuccess, "")
			require.True(s.t, s.restore(s.cluster, 0, ""))
			require.Nil(s.t, s.apply(func(p *process) { killAt(p, point) }))
			require.True(s.t, s.state().Backups[backupName].Request.Stored)
			s.sleep(30 * time.Second)
			var written int64
			s.locked(func() {
				s.machine("cp-1").Etcd.Write(map[string]string{lateKey: "written"})
				written = s.machine("cp-1").DatabaseRevision()
			})
			s.apply(nil)
			require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed("op-1").Phase)
			_, listed := s.listed(s.cluster.c)
			require.True(s.t, slices.ContainsFunc(listed, func(one backup.Snapshot) bool { return one.PreRestore && one.Revision == written }), point)
		}, withBackups, withoutAgent)
	}
}

func TestRestore_InterruptedAfterItsMarkerFinishesLater(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.eraseMajority()
		s.sleep(5 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		require.Nil(s.t, s.apply(func(p *process) { killAt(p, "after put "+backup.MarkerKey) }))
		_, kept := s.preRestore()
		s.sleep(30 * time.Minute)
		s.apply(nil)
		op := s.operationNamed("op-1")
		require.Equal(s.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		require.Contains(s.t, display.Text(op.Message), "the replaced database was stored as "+kept.Name)
	}, withBackups, withoutAgent)
}

func TestSurvivor_PromisedCopyThatFailsPausesTheRestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.loseMajority()
		s.locked(func() {
			s.machine("cp-1").Inject(model.Fault{Method: "EtcdDatabase", Kind: model.Fail, Code: codes.Unknown, Text: "input/output error"})
		})
		require.True(s.t, s.restore(s.cluster, 0, ""))
		paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
		require.Regexp(s.t, `nothing was changed.*input/output error.*--accept-no-copy`, display.Text(paused.Failure))
		s.sleep(10 * time.Minute)
		s.locked(func() { require.Zero(s.t, s.w.calls["Reset"]) })
	}, withBackups)
}

// killBeforeMarker kills the process after its nth write to the state or the backups, up to the marker's.
func killBeforeMarker(p *process, n int) {
	var count func(string)
	count = func(point string) {
		if strings.HasPrefix(point, "after put ") && !strings.Contains(point, "leases/") {
			n--
		}
		if n == 0 {
			p.kill(point)
		} else if point != "after put "+backup.MarkerKey {
			p.after(1, count)
		}
	}
	p.after(1, count)
}

func TestSurvivor_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "copying a survivor's database before a restore", 4, func(t *testing.T, point int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			s.loseMajority()
			first := s.hosts[0].process
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.locked(func() { killBeforeMarker(first, point) })
			s.awaitOperation("op-1", clusterstate.OperationCompleted)
			_, kept := s.preRestore()
			require.True(s.t, kept.Copied)
			killed = first.isDead()
		}, withBackups)
		return killed
	})
}

func TestRestore_OnePassTakesItsOwnPreRestoreSnapshot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.w.foreground = func(ctx context.Context, p *process) { _, _ = p.agent.Once(ctx) }
		<-s.hosts[0].start().done
		require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed("op-1").Phase)
	}, withBackups, withoutAgent)
}

func TestSurvivor_RemovedMajorityThatReturnsIsPoweredOff(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		lost := []string{"cp-2", "cp-3"}
		setDead := func(dead bool) {
			s.locked(func() {
				for _, name := range lost {
					m := s.machine(name)
					m.Dead = dead
					m.PowerOff()
					if !dead {
						m.PowerOn()
					}
				}
			})
		}
		setDead(true)
		s.sleep(5 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		for _, name := range lost {
			s.awaitOperation(s.signAction(schema.ActionRemove, name, "    gone: true\n"), clusterstate.OperationCompleted)
		}
		s.locked(func() { s.w.monitor.split["prod"] = true }) // The operator starts the second etcd, against the plan's warning.
		setDead(false)
		s.await("the split", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Reason == "EtcdSplit" })
		require.Contains(s.t, s.shownRemedies(), "power off cp-2, cp-3")
		require.NotContains(s.t, s.shownRemedies(), "restore one")
	}, withBackups, unreported)
}
