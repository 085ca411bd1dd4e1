package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func TestProblems_ChangeOfOnlyControlPlaneHidesNoHungKubelet(t *testing.T) {
	play(t, 1, 1, func(s *scenario) {
		s.cluster.spoiled = model.FlagStopsAPIServer
		s.push("a mistyped flag")
		s.await("the try", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "tried"
		})
		s.hang("kubelet", "w-1")
		s.sleep(30 * time.Second)
		require.Equal(s.t, clusterstate.PhaseTried, statetest.Alone(s.state()).Rollout.Phase)
		require.Contains(s.t, s.read().Health.Message, "not healthy: w-1")
	})
}

func TestProblems_RebootExcusesNoFailureAfterTheReturn(t *testing.T) {
	for name, reboot := range map[string]func(*scenario){
		"rollout":   func(s *scenario) { s.commit(fileWith("valid")) },
		"operation": func(s *scenario) { s.typed("ichor node reboot w-1 --cluster prod") },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				reboot(s)
				s.awaitCall("reboot", "w-1")
				s.locked(func() { s.cluster.c.KubernetesDown = "connection refused" }) // It cannot be uncordoned.
				require.NotContains(s.t, s.problems(), "machine/w-1")
				require.NotNil(s.t, s.state().Lock)
				s.power(false, "w-1")
				require.Contains(s.t, s.problems(), "machine/w-1")
			})
		})
	}
}

func TestNotices_StalledRestoreIsAnnounced(t *testing.T) {
	play(t, 1, 0, func(s *scenario) {
		s.await("a snapshot", func(state *clusterstate.State) bool { return len(state.Backups[backupName].Snapshots) > 0 })
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.await("the recovery", func(*clusterstate.State) bool { return len(s.cluster.c.Etcds) > 1 })
		s.hang("etcd", "cp-1")
		_, text := s.notices(15 * time.Minute)
		require.NotContains(s.t, text, "quorum")
		require.Contains(s.t, s.expectNotices(15*time.Minute, `prod: etcd has lost quorum .*`), "operation op-1 is restoring it")
		require.Contains(s.t, display.Text(s.awaitOperation("op-1", clusterstate.OperationRunning).Message), "power-cycle cp-1")
		s.power(false, "cp-1")
		s.power(true, "cp-1")
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
	}, withBackups)
}

func TestProblems_OutdatedCloneIsNotAForcePush(t *testing.T) {
	play(t, 1, 0, func(s *scenario) {
		old := s.w.git.Tip()
		s.commit(kubeletFlag("valid"))
		s.awaitReady()
		s.hosts[0].process.kill("for a restart")
		s.locked(func() { s.hosts[0].away, s.hosts[0].good = "a test", old })
		s.sleep(3 * time.Minute)
		c := s.read()
		require.EqualValues(s.t, "Unknown", c.Health.Status, c.Message)
		require.Nil(s.t, c.Revision.Refused)
	})
}

func TestFullEtcd_DrainWaitsWithoutTheLock(t *testing.T) {
	for _, command := range []string{"reboot w-1", "shutdown w-1", "upgrade cp-2"} {
		t.Run(command, func(t *testing.T) {
			play(t, 3, 2, func(s *scenario) {
				s.fill(100)
				name := s.typed("ichor node " + command + " --cluster prod")
				s.sleep(15 * time.Minute)
				require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationPending).Message), "until Kubernetes accepts writes")
				require.Nil(s.t, s.state().Lock)
				s.raiseQuotaAndDisarm()
				s.await("the call", func(state *clusterstate.State) bool {
					return state.Operations[0].Sent["reboot"]+state.Operations[0].Sent["shutdown"] > 0
				})
			})
		})
	}
}

func TestProblems_PausedShutdownExcusesNoFailureAfterTheReturn(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		name := s.typed("ichor cluster shutdown prod")
		s.await("the worker's shutdown", func(*clusterstate.State) bool { return !s.machine("w-1").Powered })
		s.power(true, "w-1")
		require.Contains(t, display.Text(s.awaitOperation(name, clusterstate.OperationPaused).Message), "w-1 is running again")
		require.NotContains(t, s.problems(), "machine/w-1")

		s.power(false, "w-1")
		require.Contains(t, s.problems(), "machine/w-1")
	})
}

func TestProblems_ClusterShutdownExcusesNoFailureAfterTheReturn(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.awaitOperation(s.typed("ichor cluster shutdown prod"), clusterstate.OperationShutDown)
		s.power(true, "cp-1", "w-1")
		s.awaitStatus("w-1", "^Ready")

		s.power(false, "w-1")
		require.Contains(t, s.problems(), "machine/w-1")
		require.NotContains(t, s.problems(), "machine/w-2")
		require.Equal(t, "Unreachable", readout.Of(s.state().Machines["w-1"].Ready).Reason)
		require.Equal(t, "ShutDown", readout.Of(s.state().Machines["w-2"].Ready).Reason)
		require.NotContains(t, statetest.Message(s.state().Machines["w-1"].Ready), "ichor node remove", "it would wait for the shutdown")
	})
}

func TestProblems_NodeShutdownExcusesOnlyANormalReturn(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*scenario){
		"hung boot": func(s *scenario) {
			s.breakWith("machine", "w-1")
			s.power(true, "w-1")
			require.Equal(s.t, "Healthy", s.problems())
			s.sleep(20 * time.Minute)
		},
		"hung kubelet in a pause": func(s *scenario) {
			s.pauseCluster()
			s.power(true, "w-1")
			s.sleep(5 * time.Minute)
			s.hang("kubelet", "w-1")
		},
		"outage in a pause": func(s *scenario) {
			s.pauseCluster()
			s.power(true, "w-1")
			require.NotContains(s.t, s.problems(), "machine/w-1")
			s.power(false, "w-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.awaitOperation(s.typed("ichor node shutdown w-1 --skip-drain --cluster prod"), clusterstate.OperationShutDown)
				fail(s)
				require.Contains(t, s.problems(), "machine/w-1")
			})
		})
	}
}

func TestNodeShutdown_IsNotUnreachableInAPause(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitOperation(s.typed("ichor node shutdown w-1 --skip-drain --cluster prod"), clusterstate.OperationShutDown)
		s.pauseCluster()
		s.sleep(5 * time.Minute)

		status := readout.Of(s.state().Machines["w-1"].Ready)
		require.Equal(t, "ShutDown", status.Reason)
		require.NotContains(t, statetest.Text(status.Message), "--gone")
	})
}

func TestNodeShutdown_IsUnreachableAfterAnotherBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitOperation(s.typed("ichor node shutdown w-1 --skip-drain --cluster prod"), clusterstate.OperationShutDown)
		s.breakWith("machine", "w-1")
		s.power(true, "w-1")
		s.awaitStatus("w-1", "^NotReady.*ichor node describe w-1")

		s.power(false, "w-1")
		s.awaitStatus("w-1", "^Unreachable")
	})
}

func TestProblems_WaitingChangeDoesNotProlongAFirstStart(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.awaitStatus("cp-3", "^Stabilizing")
		s.hang("etcd", "cp-3")
		s.commit(fileWith("valid"))
		s.awaitStatus("cp-3", "^RebootRequired")
		s.sleep(5 * time.Minute)

		require.Contains(t, s.problems(), "Degraded machine/cp-3")
	}, beforeReady, withReboots("manual"))
}

func TestProblems_RotationExcusesNoReboot(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitStatus("cp-1", "is accepting the new Kubernetes CA")
		s.sleep(5 * time.Second)
		agent := s.hosts[0].process
		agent.after(1, func(at string) { agent.freeze(at, 2*time.Minute) })
		s.sleep(10 * time.Second)
		s.damageEtcd("cp-1")
		s.sleep(time.Minute)

		require.Contains(t, s.problems(), "Degraded machine/cp-1")
	})
}

func TestProblems_WaitingChangeDoesNotShortenASlowJoin(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.await("the first configs", func(state *clusterstate.State) bool {
			return state.Machines["cp-3"] != nil && state.Machines["cp-3"].ConfigSentTo != ""
		})
		s.locked(func() { s.cluster.c.Slowdown = 5 })
		s.awaitStatus("cp-3", "^Joining")
		s.commit(fileWith("valid"))

		for range 80 {
			s.sleep(10 * time.Second)
			for _, problem := range s.read().Problems {
				require.NotContains(t, problem.ID, "machine/", problem.Cause)
			}
		}
	}, beforeReady, unreported, withReboots("manual"))
}

func TestProblems_RestartOfComponentsHidesNoHungEtcd(t *testing.T) {
	t.Parallel()
	for name, restart := range map[string]func(*scenario){
		"CA rotation": func(s *scenario) {
			s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
			s.awaitTurn(clusterstate.RotationIssue, "cp-1")
		},
		"Kubernetes upgrade": func(s *scenario) {
			s.bump("v1.13.6", "v1.36.3")
			s.awaitCallTo("set-image", "cp-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				restart(s)
				s.sleep(10 * time.Second)
				require.EqualValues(s.t, "Healthy", s.read().Health.Status)
				s.hang("etcd", "cp-1")
				s.sleep(45 * time.Second)
				require.Contains(s.t, s.read().Health.Message, "not healthy: cp-1")
			})
		})
	}
}
