package soak

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// verdictAfter returns the verdict that a command reads after a while.
func (s *scenario) verdictAfter(wait time.Duration) status.Verdict {
	s.sleep(wait)
	return s.read().Verdict
}

func (s *scenario) requireVerdictOf(status status.VerdictStatus, reason string) status.Verdict {
	s.t.Helper()
	v := s.verdictAfter(3 * time.Minute)
	require.Equal(s.t, []any{status, reason}, []any{v.Status, v.Reason}, "%+v", v)
	return v
}

// observedVerdict returns the verdict that a command shows while no agent runs.
func (s *scenario) observedVerdict() status.Verdict {
	reader := status.StatusReader{
		Store:  s.w.store,
		Sealer: func(string) (*statefile.Sealer, error) { return s.cluster.c.keys.Sealer, nil },
		Observe: func(context.Context, *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error) {
			_, state := s.readObserving()
			return state, &clusterstate.Details{}, nil
		},
	}
	status, err := reader.Read(s.t.Context(), []string{"prod"})
	require.NoError(s.t, err)
	return status.Clusters[0].Verdict
}

func TestVerdict_EndpointThatStopsBetweenRunsIsAFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.hosts[0].cache = s.t.TempDir()
		require.Equal(s.t, status.VerdictOK, s.apply(nil).Verdict.Status)
		s.locked(func() { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		require.Equal(s.t, "EndpointDown", s.observedVerdict().Reason)
		require.Equal(s.t, "EndpointDown", s.apply(nil).Verdict.Reason)

		s.locked(func() { s.cluster.c.DeadEndpoint = "" })
		require.Equal(s.t, status.VerdictOK, s.observedVerdict().Status)
		require.Equal(s.t, status.VerdictOK, s.apply(nil).Verdict.Status)

		// Another computer may only lack a route.
		s.hosts[0].cache = s.t.TempDir()
		s.locked(func() { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		require.Equal(s.t, status.VerdictOK, s.apply(nil).Verdict.Status)
	}, withoutAgent)
}

func TestVerdict_RefusedCommitIsAFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireVerdictOf(status.VerdictOK, "")
		s.commit("machine: {sysctl: {vm.swappiness: '1'}}")
		require.True(s.t, s.requireVerdictOf(status.VerdictFault, "RevisionRefused").NeedsPerson)
		require.True(s.t, s.read().Ready)
	})
}

func TestVerdict_RolloutIsPendingAndNeedsNobody(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		s.cluster.reboot++
		s.cluster.versions = upgradePath[1]
		s.push("a reboot and an upgrade")
		s.await("the commit", func(state *clusterstate.State) bool { return state.Revision.Applied == s.w.git.Tip() })
		require.True(s.t, s.until(3*time.Hour, func() bool {
			v := s.read().Verdict
			require.NotEqual(s.t, status.VerdictFault, v.Status, "%+v", v)
			require.False(s.t, v.NeedsPerson || !v.NotBefore.IsZero(), "%+v", v)
			return v.Status == status.VerdictOK
		}))
		require.Empty(s.t, s.unsettled())
	})
}

func TestVerdict_FailingBackupIsAFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.requireVerdictOf(status.VerdictOK, "")
		s.locked(func() { s.w.bucketDown = true })
		require.Equal(s.t, status.VerdictFault, s.verdictAfter(15*time.Minute).Status)
		s.locked(func() { s.w.bucketDown = false })
		require.Equal(s.t, status.VerdictOK, s.verdictAfter(15*time.Minute).Status)
	}, withBackups)
}

func TestVerdict_MissingBackupIsAWarning(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		require.Equal(s.t, "Healthy NoBackup", s.problems())
		s.requireVerdictOf(status.VerdictOK, "")
		s.cluster.suspendedBackup = true
		s.push("the cluster needs no backup")
		require.Equal(s.t, "Healthy", s.problems())
		s.requireVerdictOf(status.VerdictOK, "")
	}, withBackups, withoutAnyBackup)
}

func TestVerdict_MissingMemberIsAFault(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.die("cp-3")
		s.sleep(10 * time.Minute)
		s.awaitOperation(s.follow("node remove cp-3 --gone"), clusterstate.OperationCompleted)
		require.True(s.t, s.requireVerdictOf(status.VerdictFault, "EtcdMembersMissing").NeedsPerson)
		c := s.read()
		require.Equal(s.t, "Degraded", c.Health.Status)
		require.Equal(s.t, "etcd has 2 members, and spec.controlPlane.count is 3", c.Problems[0].Cause)

		s.locked(func() { s.want(s.cluster, "cp-4", schema.RoleControlPlane, true) })
		s.push("a replacement")
		require.True(s.t, s.until(time.Hour, func() bool { return s.read().Verdict.Status == status.VerdictOK }))
		s.requireMembers(3)
	})
}

func TestVerdict_SaysWhatEndsAWait(t *testing.T) {
	t.Parallel()
	upgrade := func(s *scenario) { s.cluster.versions = versions{"v1.13.7", "v1.36.2"} }
	reboot := func(s *scenario) { s.cluster.reboot++ }
	live := func(s *scenario) { s.cluster.live++ }
	freeze := func(s *scenario) { s.cluster.frozen = true }
	manual := func(s *scenario) { s.cluster.reboots = "manual" }
	for name, c := range map[string]struct {
		rule, change func(*scenario)
		needsPerson  bool
	}{
		"live change in a freeze": {freeze, live, false},
		"reboot in a freeze":      {freeze, reboot, false},
		"upgrade in a freeze":     {freeze, upgrade, false},
		"manual reboot":           {manual, reboot, true},
		"manual upgrade":          {manual, upgrade, true},
		"paused machine":          {func(s *scenario) { s.cluster.paused = "w-1" }, live, true},
		"paused cluster":          {(*scenario).pauseCluster, live, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				c.rule(s)
				c.change(s)
				s.push(name)
				v := s.verdictAfter(10 * time.Minute)
				require.Equal(s.t, status.VerdictPending, v.Status, "%+v", v)
				require.Equal(s.t, c.needsPerson, v.NeedsPerson, "%+v", v)
				require.Equal(s.t, !c.needsPerson, v.NotBefore.After(time.Now()), "%+v", v)
			})
		})
	}
}

func TestVerdict_SoakSaysWhenItEnds(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.stagingCluster().versions = versions{"v1.13.7", "v1.36.2"}
		s.push("upgrade both")
		var latest time.Time
		require.True(s.t, s.until(24*time.Hour, func() bool {
			v := s.read().Verdict
			require.False(s.t, v.NeedsPerson, "%+v", v)
			if v.NotBefore.After(latest) {
				latest = v.NotBefore
			}
			return s.state().Lock != nil
		}))
		require.WithinRange(s.t, latest, time.Now().Add(-20*time.Minute), time.Now())
	})
}

func TestStatus_NamesPendingVersions(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.frozen = true
		s.cluster.versions = versions{"v1.13.7", "v1.36.3"}
		s.push("upgrade")
		s.sleep(3 * time.Minute)
		c := s.read()
		for _, m := range c.Machines {
			require.Equal(s.t, []string{"v1.13.7", "v1.36.3"}, []string{m.PendingTalosVersion, m.PendingKubernetesVersion})
		}
		require.Len(s.t, c.Remarks(), 1)

		s.cluster.frozen = false
		s.push("end the freeze")
		s.requireResult(clusterstate.ResultSuccess)
		s.sleep(time.Minute)
		talosVersion, kubernetesVersion := s.read().Versions()
		require.Equal(s.t, []string{"v1.13.7", "v1.36.3"}, []string{talosVersion, kubernetesVersion})
	})
}

func TestVerdict_SlowReadIsNoLostQuorum(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		slow := true
		s.misreport("cp-1", func() bool { return slow }, func(o *talos.Observation) {
			o.UUID = ""
			o.Problem = "reading its disks: timed out"
		})
		require.Equal(s.t, "Degraded machine/cp-1", s.problems())
		require.NotContains(s.t, s.shownRemedies(), "restore")
		s.locked(func() { slow = false })
		s.requireVerdictOf(status.VerdictOK, "")
	})
}

func TestVerdict_InterruptedOperationIsAFault(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.apply(nil)
		s.signAction("reboot", "w-1", "")
		run := s.startApply(nil, new(*status.ClusterStatus))
		s.awaitCall("reboot", "w-1")
		require.Equal(s.t, status.VerdictPending, s.read().Verdict.Status)
		run.terminate("because the user presses Ctrl-C")
		s.awaitEnd(run)
		v := s.observedVerdict()
		require.Equal(s.t, status.VerdictFault, v.Status)
		require.Equal(s.t, "OperationInterrupted", v.Reason)

		require.Equal(s.t, status.VerdictOK, s.apply(nil).Verdict.Status)
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	}, withoutAgent)
}

// An upgrade rests during a shutdown, so it never reaches its own timeout.
func TestShutdown_SuspendedUpgradeExcusesNoMachineForever(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		s.push("upgrade")
		s.awaitCall("reboot", "w-1")
		s.die("w-1")
		s.submitShutdown(time.Hour)
		s.timeUntilOff()
		s.powerUp("cp-1", "w-2")
		s.sleep(25 * time.Minute)
		require.Contains(s.t, s.problems(), "Degraded machine/w-1")
	}, withInbox)
}

func TestVerdict_FollowerSharesTheWaitOfStaging(t *testing.T) {
	t.Parallel()
	playWithStaging(t, func(s *scenario) {
		s.stagingCluster().frozen = true
		s.share(2)
		v := s.verdictAfter(15 * time.Minute)
		require.True(s.t, v.NotBefore.After(time.Now()), "%+v", v)

		s.stagingCluster().frozen = false
		s.pauseStaging(true)
		require.True(s.t, s.verdictAfter(15*time.Minute).NeedsPerson)

		s.pauseStaging(false)
		s.await("the commit", func(state *clusterstate.State) bool { return state.Revision.Applied == s.w.git.Tip() })
		require.True(s.t, s.until(time.Hour, func() bool {
			v := s.read().Verdict
			require.False(s.t, v.NeedsPerson, "%+v", v)
			return v.Status == status.VerdictOK
		}))
	})
}

func TestOutcome_RevertedUpgradeHasNotLandedWithItsFreeze(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		before := s.cluster.versions
		s.cluster.frozen = true
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		upgrade := s.pushAs("alice", "freeze and upgrade")
		s.sleep(3 * time.Minute)
		s.cluster.versions = before
		s.push("no upgrade after all")
		s.sleep(3 * time.Minute)
		require.Equal(s.t, "reverted", s.row(upgrade).Verdict())
	})
}

func TestAdvice_TotalLossPromisesOnlyASnapshotThatExists(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.die("cp-1")
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "--file FILE")
	}, withBackups, withoutAnyBackup)
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.die("cp-1")
		s.sleep(10 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), "ichor restore --recover-cluster")
		require.NotContains(s.t, s.shownRemedies(), "--file")
	}, withBackups)
}
