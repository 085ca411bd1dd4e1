package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// installOnControlPlanes installs Longhorn on three control planes, with replicas on the named ones.
func (s *scenario) installOnControlPlanes(replicas ...string) {
	s.storage(func(st *model.Storage) {
		st.Only = storage.LonghornAPI
		st.Nodes = map[string]*model.StorageNode{}
		for _, name := range s.cluster.approved(schema.RoleControlPlane) {
			st.Nodes[name] = &model.StorageNode{AllowScheduling: true}
		}
		for _, name := range replicas {
			st.Nodes[name].HasReplica = true
		}
	})
	s.declare("storage: {timeout: 8m, longhorn: {}}")
}

// conditionOf returns the message of a machine's condition, or "".
func conditionOf(state *clusterstate.State, machine, kind string) string {
	for _, c := range readout.All(state.Machines[machine].Conditions) {
		if c.Type == kind {
			return statetest.Text(c.Message)
		}
	}
	return ""
}

func (s *scenario) removeMember(name string) {
	s.locked(func() {
		m := s.machine(name)
		m.Etcd.Remove(m.Member)
		m.TouchedAt = time.Now()
	})
}

func TestStorage_RejoinOnThreeNodes(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*scenario){
		"a removed member": func(s *scenario) { s.removeMember("cp-3") },
		"damaged data":     func(s *scenario) { s.damageEtcd("cp-3") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				s.installOnControlPlanes("cp-1", "cp-2", "cp-3")
				fault(s)
				s.requireRejoined(s.follow("etcd rejoin cp-3"), "cp-3")
				s.storage(func(st *model.Storage) { require.True(t, st.Nodes["cp-3"].AllowScheduling) })
				s.await("the notice", func(state *clusterstate.State) bool { return conditionOf(state, "cp-3", "LonghornDiskChanged") != "" })
				require.Contains(t, conditionOf(s.state(), "cp-3", "LonghornDiskChanged"), "disable scheduling on disk main, remove the disk, and add /var/lib/longhorn again")
				s.storage(func(st *model.Storage) { st.Nodes["cp-3"].DiskChanged = false })
				s.await("its end", func(state *clusterstate.State) bool { return conditionOf(state, "cp-3", "LonghornDiskChanged") == "" })
			})
		})
	}
}

func TestStorage_RejoinMovesALastReplica(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a rejoin with a last replica", 4, func(t *testing.T, n int) (killed bool) {
		play(t, 3, 0, func(s *scenario) {
			s.installOnControlPlanes("cp-3")
			s.removeMember("cp-3")
			rejoin, first := s.follow("etcd rejoin cp-3"), s.hosts[0].process
			killAtEffect(first, n)
			if op := s.awaitCompletedOrPaused(rejoin); op.Phase == clusterstate.OperationPaused {
				require.Contains(t, display.Text(op.Message), "then sign a new one with 'ichor etcd rejoin cp-3'")
				s.control(s.cluster, op, false, "")
				s.awaitOperation(rejoin, clusterstate.OperationCancelled)
				rejoin = s.follow("etcd rejoin cp-3")
			}
			s.requireRejoined(rejoin, "cp-3")
			s.awaitRestored()
			s.requireMostDegraded(0)
			killed = first.isDead()
			first.after(0, nil)
			require.True(t, killed || n > 4, "the crash points were not reached")
		})
		return killed
	})
}

func TestStorage_RejoinKeepsTheDiskIfEtcdHasAPartition(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.installOnControlPlanes("cp-1", "cp-2", "cp-3")
		s.locked(func() { s.machine("cp-3").EtcdPartition = true })
		s.removeMember("cp-3")
		s.requireRejoined(s.follow("etcd rejoin cp-3"), "cp-3")
		s.storage(func(st *model.Storage) { require.False(t, st.Nodes["cp-3"].DiskChanged) })
	})
}
