package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

// installStorage puts a replica on w-1 and w-2. Further workers have room for one.
func (s *scenario) installStorage(spec string) {
	s.storage(func(st *model.Storage) {
		st.Only = onlySystemOf(spec)
		st.Nodes = map[string]*model.StorageNode{}
		for n, name := range s.cluster.approved(schema.RoleWorker) {
			st.Nodes[name] = &model.StorageNode{AllowScheduling: true, HasReplica: n < 2}
		}
	})
	s.declare("storage: {timeout: 8m, " + spec + "}")
}

// onlySystemOf returns the API version of the one system that a spec names, or "".
func onlySystemOf(spec string) string {
	longhorn, ceph := strings.Contains(spec, "longhorn"), strings.Contains(spec, "rookCeph")
	switch {
	case longhorn == ceph:
		return ""
	case longhorn:
		return storage.LonghornAPI
	}
	return storage.RookAPI
}

func (s *scenario) requireMostDegraded(want int) {
	s.t.Helper()
	s.storage(func(st *model.Storage) { require.Equal(s.t, want, st.MostDegraded) })
}

func (s *scenario) awaitEviction(name string) {
	s.t.Helper()
	s.await("the eviction", func(*clusterstate.State) bool { return s.cluster.c.Storage.Nodes[name].EvictionRequested })
}

// awaitRestored requires that no eviction is left, and that only the named nodes are unschedulable.
func (s *scenario) awaitRestored(unschedulable ...string) {
	s.t.Helper()
	s.await("the restored values", func(state *clusterstate.State) bool { return len(state.Evictions) == 0 })
	s.storage(func(st *model.Storage) {
		for name, n := range st.Nodes {
			require.False(s.t, n.EvictionRequested, name)
			require.Equal(s.t, !slices.Contains(unschedulable, name), n.AllowScheduling, name)
		}
	})
}

func TestStorage_KeepsReplicas(t *testing.T) {
	t.Parallel()
	for spec, degraded := range map[string]int{"longhorn: {}": 1, "rookCeph: {}": 1, "longhorn: {evict: always}": 0} {
		for _, change := range []string{"reboot", "upgrade"} {
			t.Run(spec+"/"+change, func(t *testing.T) {
				play(t, 1, 3, func(s *scenario) {
					s.installStorage(spec)
					if change == "reboot" {
						s.commit(fileWith("valid"))
					} else {
						s.bump("v1.13.7", "v1.36.2")
					}
					s.await("the end", func(state *clusterstate.State) bool {
						require.NotContains(s.t, readout.Of(state.Ready).Reason, "Gate")
						if u := state.Upgrade; u != nil {
							require.Equal(s.t, "Upgrading", readout.Of(u.Ready).Reason, "the alerts depend on it")
						}
						return readout.Of(state.Ready).Status
					})
					require.Len(s.t, s.calls("reboot"), 4)
					s.requireMostDegraded(degraded)
					s.awaitRestored()
				})
			})
		}
	}
}

func TestStorage_StaleCephHealth(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.installStorage("rookCeph: {}")
		s.commit(fileWith("valid"))
		s.await("the drain", func(*clusterstate.State) bool {
			s.cluster.c.Storage.RookStopped = s.machine("w-1").Node.Unschedulable // The operator ran there.
			return s.cluster.c.Storage.RookStopped
		})
		s.awaitCluster("^GateBlocked: .* w-2: .* Rook has not checked Ceph's health since")
		s.storage(func(st *model.Storage) { st.RookStopped = false })
		s.awaitReady()
		s.requireMostDegraded(1)
	})
}

func TestStorage_Removal(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.installStorage("longhorn: {}, rookCeph: {}")
		s.setObject("Pod", "{metadata: {labels: {ceph-osd-id: '3'}}, spec: {nodeName: w-1}}")
		op := s.awaitOperation(s.signAction("remove", "w-1", ""), clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(op.Failure), "w-1 still has Ceph OSDs (osd.3)")
		s.setObject("Pod", "")
		s.control(s.cluster, op, true, "")
		s.awaitOperation(op.Name, clusterstate.OperationCompleted)
		s.requireMostDegraded(0)
		require.Empty(s.t, s.state().Evictions)
		s.storage(func(st *model.Storage) { require.False(s.t, st.Nodes["w-1"].AllowScheduling) })
	})
}

func TestStorage_ShutdownKeepsEvictionUntilReturn(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.installStorage("longhorn: {evict: always}")
		s.storage(func(st *model.Storage) { st.Nodes["w-1"].AllowScheduling = false })
		s.awaitOperation(s.signAction("shutdown", "w-1", ""), clusterstate.OperationShutDown)
		time.Sleep(10 * time.Minute)
		s.awaitEviction("w-1")
		s.locked(func() { s.machine("w-1").PowerOn() })
		s.awaitRestored("w-1")
		s.requireMostDegraded(0)
	})
}

func TestStorage_ImpossibleEvictionInRollout(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.installStorage("longhorn: {evict: always}")
		s.commit(fileWith("valid"))
		s.awaitCluster("^GateBlocked: .*longhorn-eviction .* w-1 still holds data-r")
		s.awaitRestored()
		s.requireStill()
		s.awaitEviction("w-1")
		require.Equal(s.t, "GateBlocked", readout.Of(s.state().Ready).Reason, "a retry does not clear the alert")
		require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"))
		s.declare("")
		s.awaitReady()
		s.awaitRestored()
	})
}

func TestStorage_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, end := range []clusterstate.OperationPhase{clusterstate.OperationCompleted, clusterstate.OperationPaused, clusterstate.OperationCancelled} {
		atEachPoint(t, "a reboot with Longhorn, "+string(end), 4, func(t *testing.T, n int) (killed bool) {
			play(t, 1, 3, func(s *scenario) {
				s.installStorage("longhorn: {evict: always}")
				if end != clusterstate.OperationCompleted {
					s.storage(func(st *model.Storage) { delete(st.Nodes, "w-3") })
				}
				first := s.hosts[0].process
				killAtEffect(first, n)
				name, want := s.signAction("reboot", "w-1", ""), end
				s.awaitEviction("w-1")
				switch end {
				case clusterstate.OperationCancelled:
					s.control(s.cluster, s.state().Operations[0], false, "")
				case clusterstate.OperationCompleted:
					s.await("the end", func(state *clusterstate.State) bool {
						return state.Operations[0].Phase != clusterstate.OperationRunning
					})
					if op := s.state().Operations[0]; op.Phase == clusterstate.OperationPaused {
						// The agent died between the intent and the reboot, which is never sent again.
						require.Contains(s.t, display.Text(op.Failure), "did not reboot")
						s.control(s.cluster, op, false, "")
						want = clusterstate.OperationCancelled
					}
				}
				s.awaitOperation(name, want)
				s.awaitRestored()
				s.requireMostDegraded(0)
				require.Empty(s.t, s.each(cordonOf))
				killed = first.isDead()
				require.True(s.t, killed || n > 6, "the crash points were not reached")
			})
			return killed
		})
	}
}

func TestStorage_PortableOSDMovesWithTheDrain(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.installStorage("rookCeph: {}")
		s.setObject("Pod", "{metadata: {labels: {ceph-osd-id: '3', portable: 'true'}}, spec: {nodeName: w-1}}")
		s.awaitOperation(s.signAction("remove", "w-1", ""), clusterstate.OperationCompleted)
	})
}

func TestStorage_LastReplicaStopsBeforeTheCordon(t *testing.T) {
	t.Parallel()
	const replica = "{metadata: {name: db-r}, spec: {volumeName: db, nodeID: w-1, healthyAt: '2026-01-01T00:00:00Z'}}"
	play(t, 1, 2, func(s *scenario) {
		s.installStorage("longhorn: {}")
		s.setObject("Replica", replica)
		op := s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationPaused)
		require.Regexp(s.t, "last replica of db.*node-drain-policy", display.Text(op.Failure))
		require.Empty(s.t, s.journal("cordon"))
		s.storage(func(st *model.Storage) { st.Objects["Setting"] = "value: allow-if-replica-is-stopped" })
		s.control(s.cluster, op, true, "")
		s.awaitOperation(op.Name, clusterstate.OperationCompleted)

		s.setObject("Replica", replica)
		s.awaitOperation(s.signAction("reboot", "w-1", "    skipDrain: true\n"), clusterstate.OperationCompleted)
	})
	play(t, 1, 0, func(s *scenario) { // A sole node is not drained.
		s.installStorage("longhorn: {}")
		s.setObject("Replica", strings.Replace(replica, "w-1", "cp-1", 1))
		s.storage(func(st *model.Storage) { st.Objects["Node"] = "metadata: {name: cp-1}" })
		s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
	})
}
