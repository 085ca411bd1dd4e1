package soak

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/validate"
)

func (s *scenario) operationNamed(name string) *clusterstate.OperationState {
	for _, op := range s.state().Operations {
		if op.Name == name {
			return op
		}
	}
	return &clusterstate.OperationState{}
}

func (s *scenario) wipeAndRemove(name string) {
	s.awaitOperation(s.signAction("remove", name, thenReboot), clusterstate.OperationCompleted)
}

func (s *scenario) isConfigured(m *model.Machine) (is bool) {
	s.locked(func() { is = m.Configured() })
	return is
}

func TestReuse_OldRemovalSparesTheSuccessor(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		m := s.machine("w-1")
		s.sign(s.cluster.c, nodeBody(m, "remove", eraseSystemDisk+"    confirm: w-1\n"), true, 5*time.Hour)
		unmerged := maps.Clone(s.fleet.operations)
		clear(s.fleet.operations)
		s.wipeAndRemove("w-1")
		s.approveNow(m)
		s.requireJoined(m, schema.RoleWorker)
		maps.Copy(s.fleet.operations, unmerged)
		s.push("an old pull request")
		s.sleep(10 * time.Minute)
		require.Len(s.t, s.calls("reset-machine"), 1)
	})
}

func TestReuse_AfterADuplicateRemoval(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		first := s.signAction("remove", "w-1", thenReboot)
		s.signAction("remove", "w-1", thenReboot)
		s.awaitOperation(first, clusterstate.OperationCompleted)
		s.sleep(time.Minute)
		s.approveNow(s.machine("w-1"))
		s.sleep(10 * time.Minute)
		require.True(s.t, s.isConfigured(s.machine("w-1")))
	})
}

func TestReuse_OldApprovalInstallsNothing(t *testing.T) {
	for way, edit := range map[string]func(*scenario, *wantedMachine){
		"uuid": func(s *scenario, want *wantedMachine) { want.m = s.successorOf("w-1") },
		"deletion seen and reverted": func(s *scenario, want *wantedMachine) {
			clear(s.fleet.operations)
			s.deleteFile("w-1")
			s.sleep(3 * time.Minute)
		},
		"deletion unseen and reverted": func(s *scenario, want *wantedMachine) {
			clear(s.fleet.operations)
			s.deleteFile("w-1")
		},
		"lost state": func(s *scenario, _ *wantedMachine) { s.loseState() },
	} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				want := s.cluster.machines["w-1"]
				operations := s.fleet.operations
				s.wipeAndRemove("w-1")
				kept := maps.Clone(operations)
				edit(s, want)
				maps.Copy(operations, kept)
				s.cluster.machines["w-1"] = want
				s.push(way)
				s.sleep(10 * time.Minute)
				require.False(s.t, s.isConfigured(want.m))
			})
		})
	}
}

func TestReuse_EarlierRemovalHoldsNoName(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		m := s.machine("w-1")
		s.wipeAndRemove("w-1")
		s.approveNow(m)
		s.requireJoined(m, schema.RoleWorker)
		s.powerOffForGood("w-1")
		s.deleteFile("w-1")
		s.approveNow(s.successorOf("w-1"))
		s.sleep(5 * time.Minute)
		require.Nil(s.t, s.state().Revision.Refused)
	})
}

func TestReuse_CancelledRemovalHoldsNoName(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.die("cp-2")
		s.powerOffForGood("cp-3")
		removal := s.signAction("remove", "cp-3", "    gone: true\n")
		s.control(s.cluster, s.awaitOperation(removal, clusterstate.OperationPaused), false, "")
		s.awaitOperation(removal, clusterstate.OperationCancelled)
		s.locked(func() { s.want(s.cluster, "cp-4", schema.RoleControlPlane, true) })
		s.deleteFile("cp-3")
		s.approveNow(s.successorOf("cp-3"))
		s.sleep(5 * time.Minute)
		require.Nil(s.t, s.state().Revision.Refused)
	})
}

func TestReuse_WithoutAnAgent(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.signAction("remove", "w-1", eraseSystemDisk)
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.approveNow(s.machine("w-1"))
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.True(s.t, s.isConfigured(s.machine("w-1")))
	}, withoutAgent)
}

func (s *scenario) planOffline(base *schema.Fleet) *plan.Report {
	fleet, _ := schema.Load(s.fleet.tree(), []string{"."})
	rendering, err := validate.RenderChange(base, fleet, s.keys.Identities, nil)
	require.NoError(s.t, err)
	report, err := plan.Of(s.t.Context(), plan.Change{Base: base, Proposed: fleet, Findings: rendering.Findings},
		plan.Options{Now: time.Now(), Identities: s.keys.Identities})
	require.NoError(s.t, err)
	return report
}

func TestReuse_OfflinePlan(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.wipeAndRemove("w-1")
		base, _ := schema.Load(s.fleet.tree(), []string{"."})
		m := s.machine("w-1")
		s.cluster.machines["w-1"].at = time.Now()
		s.locked(func() { m.Role = schema.RoleControlPlane })
		planned := s.planOffline(base).Clusters[0]
		require.Equal(s.t, []string{"w-1"}, planned.Etcd.Joins)
		require.Contains(s.t, strings.Join(planned.Notes, "\n"), "with two members, etcd needs both")
	})
}

func TestRemove_ErasesNoOtherDisk(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() {
			s.machine("w-1").Misread = func(o *talos.Observation) { o.Installation.VolumeDisks = "/dev/sdb" }
		})
		op := s.awaitOperation(s.signAction("remove", "w-1", eraseSystemDisk), clusterstate.OperationPaused)
		require.Contains(t, display.Text(op.Message), "system volumes on /dev/sdb")
		require.Empty(t, s.each(cordonOf))
		require.Empty(t, s.calls("reset-machine"))
	})
}
