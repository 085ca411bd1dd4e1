package soak

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/statetest"
)

const nextFile = "clusters/prod/secrets.next.age"

// awaitTurn returns at the state write that starts a machine's turn in a phase.
func (s *scenario) awaitTurn(phase clusterstate.RotationPhase, machine string) {
	s.t.Helper()
	p, reached := s.hosts[0].process, make(chan struct{})
	var watch func(string)
	watch = func(point string) {
		if r := s.state().Rotation; point == "after put prod/state.json" && r != nil && r.Phase == phase && r.Machine == machine {
			close(reached)
			return
		}
		p.after(1, watch)
	}
	p.after(1, watch)
	select {
	case <-reached:
	case <-time.After(2 * time.Hour):
		require.FailNow(s.t, "timed out", "waiting for phase %s on %s", phase, machine)
	}
}

// stopAt pauses a rotation in a phase by switching a machine off in its turn.
func (s *scenario) stopAt(operation string, phase clusterstate.RotationPhase, machine string) *clusterstate.OperationState {
	s.t.Helper()
	s.awaitTurn(phase, machine)
	s.locked(func() { m := s.machine(machine); m.PowerOff(); m.TouchedAt = time.Now() })
	op := s.awaitOperation(operation, clusterstate.OperationPaused)
	require.Contains(s.t, display.Text(op.Failure), machine+" has not finished")
	return op
}

func (s *scenario) powerOn(machine string) {
	s.locked(s.machine(machine).PowerOn)
	s.sleep(5 * time.Minute)
}

// awaitRotated waits for the operation, which the monitor compares with the machines, and finishes in Git.
func (s *scenario) awaitRotated(operation string) *clusterstate.OperationState {
	s.t.Helper()
	op := s.awaitOperation(operation, clusterstate.OperationCompleted)
	s.awaitCluster("^Ready: .*ichor secrets rotate --finish --cluster prod")
	applied := len(s.journalOfConfigs())
	s.finishRotation(s.cluster, s.state())
	s.await("the finished rotation", func(state *clusterstate.State) bool {
		return readout.Of(state.Ready).Status && !strings.Contains(statetest.Message(state.Ready), "--finish")
	})
	s.sleep(2 * time.Minute)
	require.Len(s.t, s.journalOfConfigs(), applied, "finishing in Git changes no machine")
	return op
}

func (s *scenario) journalOfConfigs() []string {
	return s.journal("config-try", "config-confirm", "config-stage")
}

func (s *scenario) awaitRefusal(finding string) {
	s.t.Helper()
	require.True(s.t, s.until(time.Hour, func() bool {
		refused := s.state().Revision.Refused
		return refused != nil && refused.Commit == s.w.git.Tip()
	}))
	require.Contains(s.t, display.Text(s.state().Revision.Refused.Findings[0]), finding)
}

func (s *scenario) restartAgent() {
	s.hosts[0].process.kill("for a restart")
	s.sleep(3 * time.Minute)
}

func bootOf(m *model.Machine) string { return m.BootID() }

func TestRotation_BothCAsInTurn(t *testing.T) {
	t.Parallel()
	for _, contract := range []string{"v1.13", "v1.14"} {
		play(t, 3, 2, func(s *scenario) {
			boots := s.each(bootOf)
			op := s.awaitRotated(s.signRotation(s.cluster, secretbundle.AuthorityTalos))
			require.Contains(s.t, display.Text(op.Message), "rotated the Talos CA on 5 machines")
			all := []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2"}
			require.Equal(s.t, slices.Concat(all, all, all), s.calls("try-cas"))
			require.Equal(s.t, s.calls("try-cas"), s.calls("set-cas"), "each try is confirmed")
			require.Equal(s.t, 3, s.fewestServing)

			name := s.signRotation(s.cluster, "")
			s.await("the rotation", func(state *clusterstate.State) bool {
				for _, m := range s.cluster.c.Machines {
					require.Equal(s.t, fact.Yes, m.Node.Ready, "the kubelet of %s is locked out", m.Name)
				}
				return state.Operations[len(state.Operations)-1].Phase.Over()
			})
			require.Contains(s.t, display.Text(s.awaitRotated(name).Message), "1 pod started with the old CA and must be restarted to call the Kubernetes API: shop/web-0")
			require.Equal(s.t, []string{s.cluster.rotations.steps[1].To}, s.cluster.c.PodsRestartedFor)
			require.Equal(s.t, 2, s.fewestServing)
			require.Equal(s.t, boots, s.each(bootOf))

			_, snapshots := s.listed(s.cluster.c)
			require.Equal(s.t, s.cluster.rotations.steps[1].To, snapshots[0].CAs.Kubernetes)
			s.restartAgent()
			s.pushLive()
			s.awaitReady()
			require.Equal(s.t, all, s.having("vm.max_map_count"))
		}, withBackups, func(s *scenario) {
			if s.cluster.contract = contract; contract == "v1.14" {
				s.fleet.bad["clusters/prod/controlplane.yaml"] = "machine: {sysctls: {kernel.panic: \"10\"}}"
				startingAt("v1.14.1", "v1.36.2")(s)
				for _, m := range s.cluster.c.Machines {
					m.Version = "v1.14.1"
				}
			}
		})
	}
}

func TestRotation_NextBundleAloneChangesNothing(t *testing.T) {
	t.Parallel()
	for _, broken := range []bool{false, true} {
		play(t, 1, 1, func(s *scenario) {
			s.fleet.bad[nextFile] = s.cluster.c.keys.rotations[secretbundle.AuthorityTalos][0].encrypted
			if broken {
				s.fleet.bad[nextFile] = s.keys.Clusters[1].Sealed
			}
			s.push("the next bundle")
			s.awaitReady()
			s.restartAgent()
			s.awaitReady()
			require.Empty(s.t, s.journalOfConfigs())
		})
	}
}

func TestRotation_StopsBeforeAnyChange(t *testing.T) {
	t.Parallel()
	for want, prepare := range map[string]func(*scenario){
		"w-1 .*every machine must take part": func(s *scenario) { s.locked(s.machine("w-1").PowerOff) },
		"has a different cluster ID":         func(s *scenario) { s.fleet.bad[nextFile] = s.keys.Clusters[1].Sealed },
		"changes these CAs: kubernetes, os": func(s *scenario) {
			s.fleet.bad[nextFile] = s.cluster.c.keys.rotations[secretbundle.AuthorityTalos][1].encrypted
		},
		"not what was signed": func(s *scenario) {
			s.fleet.bad[nextFile] = s.cluster.c.keys.rotations[secretbundle.AuthorityKubernetes][0].encrypted
		},
		`not in Git \(w-2\)`: func(s *scenario) {
			s.fleet.bad["clusters/prod/machines/w-2.yaml"] = ""
		},
		"a config is staged or being tried on": func(s *scenario) {
			manualReboots(s)
			s.cluster.reboot++
			s.push("a change that needs a reboot")
			s.sleep(10 * time.Minute)
		},
	} {
		t.Run(want, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				prepare(s)
				op := s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityTalos), clusterstate.OperationPaused)
				require.Regexp(s.t, "^nothing was changed: .*"+want, display.Text(op.Failure))
				require.True(s.t, op.Unchanged)
				require.Nil(s.t, s.state().Rotation)
				require.Empty(s.t, s.calls("try-cas"))
			})
		})
	}
}

func TestRotation_NeedsOverrideAndName(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		next := s.cluster.c.keys.rotations[secretbundle.AuthorityTalos][0]
		s.fleet.bad[nextFile] = next.encrypted
		ordinary := s.sign(s.cluster.c, rotationBody("prod", next.Rotation), false, time.Hour)
		mistyped := s.sign(s.cluster.c, rotationBody("prd", next.Rotation), true, time.Hour)
		s.push("two operations")
		require.Contains(s.t, display.Text(s.awaitOperation(ordinary, clusterstate.OperationRefused).Message), "ichor-override@prod")
		require.Contains(s.t, display.Text(s.awaitOperation(mistyped, clusterstate.OperationRefused).Message), "spec.caRotation.confirm")
		require.Empty(s.t, s.journalOfConfigs())
	})
}

func TestRotation_PausedHoldsChangesAndAllowsRepairs(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityTalos)
		op := s.stopAt(name, clusterstate.RotationIssue, "w-2")
		s.want(s.cluster, "w-3", schema.RoleWorker, true)
		s.commit("machine: {sysctls: {vm.swappiness: \"10\"}}")
		s.awaitStatus("w-3", "Waiting: w-3 is configured after the CA rotation")
		forfeit := s.sign(s.cluster.c, nodeBody(s.machine("cp-1"), schema.ActionEtcdForfeit, ""), false, 6*time.Hour)
		s.control(s.cluster, op, false, "")
		require.Contains(s.t, display.Text(s.awaitOperation("op-3", clusterstate.OperationRefused).Message), "cannot be cancelled in phase issue")
		require.Contains(s.t, display.Text(s.awaitOperation(forfeit, clusterstate.OperationPending).Message), "must finish first")

		removal := s.sign(s.cluster.c, nodeBody(s.machine("w-2"), schema.ActionRemove, "    confirm: w-2\n    gone: true\n"), true, time.Hour)
		s.locked(func() { s.machine("w-2").Persistent = nil })
		s.push("w-2 is gone")
		s.awaitOperation(removal, clusterstate.OperationCompleted)
		require.Empty(s.t, s.having("vm.swappiness"))

		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
		s.awaitOperation(forfeit, clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"cp-1", "cp-2", "cp-3", "w-1", "w-3"}, s.having("vm.swappiness"))
	})
}

func TestRotation_CancelDuringAccept(t *testing.T) {
	t.Parallel()
	for _, authority := range authorities {
		play(t, 3, 2, func(s *scenario) {
			digestOf := func(m *model.Machine) string { return m.Persistent.Digest }
			before := s.each(digestOf)
			name := s.signRotation(s.cluster, authority)
			op := s.stopAt(name, clusterstate.RotationAccept, "w-1")
			require.NotEqual(s.t, before, s.each(digestOf))
			s.powerOn("w-1")
			s.control(s.cluster, op, false, "")
			s.awaitOperation(name, clusterstate.OperationCancelled)
			s.sleep(time.Minute)
			s.awaitReady()
			require.Equal(s.t, before, s.each(digestOf))
			s.awaitRotated(s.signRotation(s.cluster, ""))
		})
	}
}

func TestRotation_RefusesCommitsThatLoseACA(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		next := s.cluster.c.keys.rotations[secretbundle.AuthorityTalos][0]
		s.fleet.bad["clusters/prod/secrets.age"] = next.encrypted
		s.push("finished before it began")
		s.awaitRefusal("different CAs than the machines")
		clear(s.fleet.bad)

		name := s.signRotation(s.cluster, secretbundle.AuthorityTalos)
		op := s.stopAt(name, clusterstate.RotationIssue, "w-1")
		s.powerOn("w-1")
		for _, finished := range []int{0, 1} {
			s.cluster.rotations.finished, s.cluster.rotations.pending = finished, false
			s.push("only one bundle")
			s.awaitRefusal("Git lacks one of the two secrets bundles")
			s.restartAgent()
			require.False(s.t, s.hosts[0].process.agent.Report().Clusters[0].Blocked)
		}

		// The early commit is applied once the rotation has completed.
		s.control(s.cluster, op, true, "")
		s.awaitOperation(name, clusterstate.OperationCompleted)
		s.awaitReady()

		s.cluster.rotations.finished = 0
		s.push("back to the old bundle")
		s.awaitRefusal("different CAs than the machines")
		s.restartAgent()
		require.True(s.t, s.hosts[0].process.agent.Report().Clusters[0].Ready.Status)
	})
}

func (s *scenario) loseState() {
	s.hosts[0].process.kill("with its state")
	require.NoError(s.t, s.w.store.Delete(context.Background(), "prod/state.json"))
	s.sleep(3 * time.Minute)
}

func TestRotation_ContinuesAfterLostState(t *testing.T) {
	t.Parallel()
	for _, authority := range authorities {
		for _, phase := range []clusterstate.RotationPhase{clusterstate.RotationAccept, clusterstate.RotationIssue, clusterstate.RotationDrop} {
			t.Run(fmt.Sprint(authority, "/", phase), func(t *testing.T) {
				play(t, 3, 1, func(s *scenario) {
					s.signRotation(s.cluster, authority)
					s.awaitTurn(phase, "cp-2")
					s.loseState()
					applied := s.journalOfConfigs()
					s.commit("machine: {sysctls: {vm.swappiness: \"10\"}}")
					s.awaitCluster("^RotationUnfinished: .* phase " + string(phase))
					s.sleep(20 * time.Minute)
					require.Equal(s.t, applied, s.journalOfConfigs())
					s.awaitRotated(s.signRotation(s.cluster, ""))
					require.Len(s.t, s.having("vm.swappiness"), 4)
				})
			})
		}
	}
}

func TestRotation_LostStateBeforeFinish(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitOperation(s.signRotation(s.cluster, secretbundle.AuthorityTalos), clusterstate.OperationCompleted)
		applied := s.journalOfConfigs()
		s.loseState()
		s.awaitCluster("^Ready: .*--finish")
		require.Equal(s.t, applied, s.journalOfConfigs())
	})
}

func TestRotation_NewOperationTakesOver(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		first := s.signRotation(s.cluster, secretbundle.AuthorityTalos)
		s.stopAt(first, clusterstate.RotationDrop, "w-1")
		s.powerOn("w-1")
		s.awaitRotated(s.signRotation(s.cluster, ""))
		require.Equal(s.t, "continued by op-2", display.Text(s.awaitOperation(first, clusterstate.OperationCancelled).Message))
	})
}

// A worker takes its CAs from a control plane, so its config alone proves nothing.
func TestRotation_WaitsForEvidence(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityTalos)
		s.awaitTurn(clusterstate.RotationDrop, "cp-1")
		s.locked(func() { s.machine("w-1").Partitioned = true })
		op := s.awaitOperation(name, clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(op.Failure), "w-1 has not finished dropping the old Talos CA")
		require.Len(s.t, s.machine("w-1").Persistent.CAs(secretbundle.AuthorityTalos), 2, "the try is not confirmed")
		s.locked(func() { s.machine("w-1").Partitioned = false })
		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
	})
}

func TestLong_Rotation_PowerCycleInEachPhase(t *testing.T) {
	t.Parallel()
	for _, authority := range authorities {
		for _, victim := range []string{"cp-2", "w-1"} {
			// The cycle hits the machine in its own turn, or in another's, before or after the call.
			for _, turn := range []string{"cp-2", "w-1"} {
				for _, delay := range []time.Duration{0, 3 * time.Second} {
					t.Run(fmt.Sprint(authority, "/", victim, "/", turn, "/", delay), func(t *testing.T) {
						play(t, 3, 1, func(s *scenario) {
							name := s.signRotation(s.cluster, authority)
							for _, phase := range []clusterstate.RotationPhase{clusterstate.RotationAccept, clusterstate.RotationIssue, clusterstate.RotationDrop} {
								s.awaitTurn(phase, turn)
								s.sleep(delay)
								s.locked(func() { m := s.machine(victim); m.PowerCycle(); m.TouchedAt = time.Now() })
							}
							s.awaitRotated(name)
						})
					})
				}
			}
		}
	}
}

// ICHOR_CRASH_FULL uses three control planes.
func TestRotation_AgentKilled(t *testing.T) {
	t.Parallel()
	controlPlanes := 1
	if crashmatrix.Full() {
		controlPlanes = 3
	}
	for _, authority := range authorities {
		atEachPoint(t, "CA rotation, "+string(authority), 5, func(t *testing.T, n int) (killed bool) {
			play(t, controlPlanes, 1, func(s *scenario) {
				first := s.hosts[0].process
				killAtEffect(first, n)
				s.awaitOperation(s.signRotation(s.cluster, authority), clusterstate.OperationCompleted)
				s.awaitReady()
				killed = first.isDead()
				require.True(s.t, killed || n > 20, "the crash points were not reached")
				if authority == secretbundle.AuthorityKubernetes {
					s.requireOnlyNewCA()
				}
			}, withSignedKubelets)
			return killed
		})
	}
}

func TestRotation_PausedDoesNotBlockRestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		op := s.stopAt(name, clusterstate.RotationDrop, "w-1")
		s.powerOn("w-1")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
	}, withBackups)
}

func TestRotation_RestoreOfEarlierSnapshot(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.awaitRotated(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes))
		_, snapshots := s.listed(s.cluster.c)
		earlier := slices.IndexFunc(snapshots, func(one backup.Snapshot) bool { return one.CAs.Kubernetes == s.cluster.rotations.steps[0].From })
		require.Positive(s.t, earlier)
		s.locked(func() { s.cluster.c.PodsRestartedFor = nil })
		require.True(s.t, s.restore(s.cluster, earlier, ""))
		require.Contains(s.t, display.Text(s.awaitOperation("op-2", clusterstate.OperationCompleted).Message), "shop/web-0")
		require.Equal(s.t, []string{s.cluster.rotations.steps[0].To}, s.cluster.c.PodsRestartedFor)
		s.awaitReady()
	}, withBackups, func(s *scenario) { s.cluster.keepLast = 20 })
}

func TestRotation_SignedPauseFinishesTheMachine(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationAccept, "cp-1")
		s.signPause(name)
		op := s.awaitOperation(name, clusterstate.OperationPaused)
		r := s.state().Rotation
		require.NotEmpty(s.t, r.Proved)
		require.Equal(s.t, r.Proved, s.calls("set-cas"))
		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
	})
}

func TestRotation_PauseKeepsTheConditionOfAReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.holdDrain("w-1")
		s.commitToWorkers(fileWith("good"))
		s.awaitStatus("w-1", "^DrainFailed")
		s.signRotation(s.cluster, secretbundle.AuthorityTalos)
		message := display.Text(s.awaitOperation("op-1", clusterstate.OperationPaused).Message)
		require.Contains(s.t, message, "'ichor node reboot w-1' (once you have let its pods be evicted)")
		require.Contains(s.t, message, "'ichor node reboot w-1 --skip-drain'")
	})
}
