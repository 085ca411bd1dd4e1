package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func TestDeletedNode_IsRegisteredAgain(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"cp-1", "w-1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withAndWithoutAgent(t, 1, 1, func(r *reader) {
				m := r.machine(name)
				r.locked(func() {
					m.DeleteNode()
					m.TouchedAt = time.Now()
				})
				r.sleep(10 * time.Minute)
				r.locked(func() { require.Nil(r.t, m.Node, "a running kubelet does not register again") })
				r.repair()
				r.locked(func() { require.NotNil(r.t, m.Node) })
				require.Equal(r.t, []string{name}, r.calls("restart-service"))
				require.Empty(r.t, r.calls("reboot"))
			})
		})
	}
}

// recreate replaces a machine with an empty one at its address, and declares that under another name.
func (s *scenario) recreate(old, name string) (m *model.Machine) {
	s.die(old)
	s.locked(func() {
		was := s.machine(old)
		m = s.w.addMachine(s.cluster.c, name, was.Role)
		m.IP, was.IP = was.IP, m.IP
		delete(s.cluster.machines, old)
	})
	s.approveNow(m)
	return m
}

func TestRecreatedVM_IsRemovedByTheFirstRemedy(t *testing.T) {
	t.Parallel()
	withAndWithoutAgent(t, 1, 2, func(r *reader) {
		m := r.recreate("w-1", "w-3")
		r.sleep(2 * time.Minute)
		r.look()
		require.Regexp(r.t, `; to remove it, run 'ichor node remove w-1 --gone --cluster prod'$`, statetest.Message(r.state().Machines["w-1"].Ready))
		r.complete("ichor node remove w-1 --gone --cluster prod")
		r.repair()
		require.True(r.t, r.isConfigured(m))
		require.Empty(r.t, r.calls("reset-machine"))
	})
}

func TestRecreatedVM_PausedRemovalAdvisesGone(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		old := s.machine("w-1")
		s.recreate("w-1", "w-3")
		s.sleep(5 * time.Minute)
		removal := s.signAction("remove", old.Name, "")
		op := s.awaitOperation(removal, clusterstate.OperationPaused)
		require.Regexp(t, `another machine responds at its address; cancel .*, then run 'ichor node remove w-1 --gone`, display.Text(op.Message))
		require.NotContains(t, display.Text(op.Message), "start it")
	})
}

func TestRemovedMachine_MovesInOneCommit(t *testing.T) {
	t.Parallel()
	var edge *wantedCluster
	withEdge := func(s *scenario) {
		edge = &wantedCluster{c: s.w.addCluster("edge", 2, sharedKeys(t).Clusters[1]), endpoint: "10.0.2.10", count: 1, reboots: "automatic", machines: map[string]*wantedMachine{}}
		s.want(edge, "cp-1", schema.RoleControlPlane, true)
		s.fleet.clusters = append(s.fleet.clusters, edge)
	}
	play(t, 1, 2, func(s *scenario) {
		s.wipeAndRemove("w-1")
		s.die("w-1") // The model ties a machine to its cluster, so another one with its UUID represents it.
		var moved *model.Machine
		s.locked(func() {
			moved = s.w.addMachine(edge.c, "w-1", schema.RoleWorker)
			moved.UUID = s.machine("w-1").UUID
			edge.machines["w-1"] = &wantedMachine{m: moved, approved: true, at: time.Now()}
		})
		s.deleteFile("w-1")
		s.awaitReady()
		s.sleep(10 * time.Minute)
		require.Equal(t, s.w.git.Tip(), s.stateOf(edge.c).Revision.Applied)
		require.True(t, s.isConfigured(moved))
		require.True(t, readout.Of(s.stateOf(edge.c).Ready).Status)
	}, withEdge)
}
