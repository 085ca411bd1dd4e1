package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// runStorage starts storage that Git does not declare, with a replica on each of the named machines.
// The agent has just searched, and found none.
func (s *scenario) runStorage(only string, replicas ...string) {
	s.storage(func(st *model.Storage) {
		st.Only = only
		st.Nodes = map[string]*model.StorageNode{}
		for _, m := range s.cluster.c.Machines {
			st.Nodes[m.Name] = &model.StorageNode{AllowScheduling: true}
		}
		for _, name := range replicas {
			st.Nodes[name].HasReplica = true
		}
	})
}

func (s *scenario) failReplica(name string) {
	s.storage(func(st *model.Storage) { st.Nodes[name].Failing = true })
}

func (s *scenario) ungateStorage() {
	s.cluster.ungated = true
	s.push("do not wait for storage")
}

func TestDetectedStorage_KeepsReplicas(t *testing.T) {
	t.Parallel()
	for _, system := range []string{storage.LonghornAPI, storage.RookAPI} {
		for name, change := range map[string]func(*scenario){
			"reboot":  func(s *scenario) { s.commit(fileWith("valid")) },
			"upgrade": func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
		} {
			t.Run(system+"/"+name, func(t *testing.T) {
				play(t, 1, 2, func(s *scenario) {
					s.runStorage(system, "w-1", "w-2")
					change(s)
					s.awaitReady()
					require.Len(s.t, s.calls("reboot"), 3)
					s.requireMostDegraded(1)
				})
			})
		}
	}
}

func TestDetectedStorage_AnnotationEndsTheWait(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.runStorage(storage.LonghornAPI, "w-1", "w-2")
		s.failReplica("w-2")
		s.storage(func(st *model.Storage) { st.Objects = map[string]string{"Setting": "value: always-allow"} })
		s.declare("storage: {timeout: 8m}")
		s.sleep(time.Minute)
		s.cluster.reboot++
		require.Contains(s.t, s.liveNotes(), "gate storage/longhorn is closed")
		s.cluster.reboot--
		s.commit(fileWith("valid"))
		s.awaitCluster("^GateBlocked: .*gate storage/longhorn .* data \\(degraded\\).*ichor.maesh.dev/ungated-storage")
		require.NotContains(s.t, s.calls("reboot"), "w-1")
		s.ungateStorage()
		s.awaitReady()
		s.requireMostDegraded(2)
	})
}

func TestDetectedStorage_RebootsTheMachineThatDegradesIt(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.runStorage(storage.LonghornAPI, "w-1", "w-2")
		s.failReplica("w-2")
		s.awaitOperation(s.signAction("reboot", "w-2", ""), clusterstate.OperationCompleted)
		s.requireMostDegraded(1)
	})
}

func TestDetectedStorage_RemovalMovesReplicas(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.runStorage("", "w-1", "w-2")
		s.awaitOperation(s.signAction("remove", "w-1", ""), clusterstate.OperationCompleted)
		s.requireMostDegraded(0)
		s.storage(func(st *model.Storage) { require.True(s.t, st.Nodes["cp-1"].HasReplica) })
	})
}

func TestDetectedStorage_RemovesAMachineThatIsDown(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*scenario){
		"dead": func(s *scenario) { s.die("w-1") },
		"not ready": func(s *scenario) {
			s.locked(func() { s.machine("w-1").Node.NotReady, s.machine("w-1").TouchedAt = "PLEG is not healthy", time.Now() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.runStorage(storage.LonghornAPI, "w-1", "w-2")
				fail(s)
				s.sleep(10 * time.Minute)
				more := map[string]string{"dead": "    gone: true\n"}[name]
				s.awaitOperation(s.signAction("remove", "w-1", more), clusterstate.OperationCompleted)
			})
		})
	}
}

func TestDetectedStorage_FailedSearchIsUnknown(t *testing.T) {
	t.Parallel()
	for name, remedy := range map[string]func(*scenario){
		"repaired":  func(s *scenario) { s.storage(func(st *model.Storage) { st.Unreadable = false }) },
		"annotated": (*scenario).ungateStorage,
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.storage(func(st *model.Storage) { st.Unreadable = true })
				s.commit(fileWith("valid"))
				s.awaitCluster("^GateBlocked: .*cannot tell whether the cluster runs Longhorn or Ceph: .*webhook.*ungated-storage")
				require.Empty(s.t, s.calls("reboot"))
				remedy(s)
				s.awaitReady()
				require.Empty(s.t, s.state().GateWaits)
			})
		})
	}
}

// A new agent has never searched for storage, and cannot until the reboot has repaired Kubernetes.
func TestDetectedStorage_RepairsWhileKubernetesIsDown(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("cp-1").Hung, s.machine("cp-1").TouchedAt = "etcd", time.Now() })
		s.restartAgent()
		signed := time.Now()
		s.awaitOperation(s.signAction("reboot", "cp-1", "    skipDrain: true\n"), clusterstate.OperationCompleted)
		require.Less(s.t, time.Since(signed), 10*time.Minute)
	})
}

func TestRestore_AgentChecksLocalData(t *testing.T) {
	t.Parallel()
	dedicated := func(s *scenario) {
		s.cluster.dedicated = true
		s.cluster.keepsLocalData = true
	}
	t.Run("no volumes", func(t *testing.T) {
		play(t, 1, 1, func(s *scenario) {
			s.awaitFirstSnapshot()
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.awaitOperation("op-1", clusterstate.OperationCompleted)
		}, withBackups, dedicated)
	})
	t.Run("a replica appears after the signature", func(t *testing.T) {
		play(t, 1, 1, func(s *scenario) {
			s.awaitFirstSnapshot()
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.runStorage(storage.LonghornAPI, "cp-1")
			op := s.awaitOperation("op-1", clusterstate.OperationPaused)
			require.Regexp(s.t, "^nothing was changed: .*last replica of 1 Longhorn volume.*--local-data-loss accepted", display.Text(op.Failure))
			s.storage(func(st *model.Storage) { require.False(s.t, st.Nodes["cp-1"].DiskChanged) })

			s.control(s.cluster, op, false, "")
			s.awaitOperation("op-1", clusterstate.OperationCancelled)
			s.cluster.keepsLocalData = false
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.await("the accepted wipe", func(*clusterstate.State) bool { return s.cluster.c.Storage.Nodes["cp-1"].DiskChanged })
		}, withBackups, dedicated)
	})
}
