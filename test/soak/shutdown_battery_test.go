package soak

import (
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// These tests are about a shutdown on battery, which no optional work may delay for long.

func withInbox(s *scenario) { s.w.inbox = true }

// submitShutdown puts a shutdown into the inbox, as --via-state does. It returns the time that its plan states.
func (s *scenario) submitShutdown(life time.Duration) (name string, planned time.Duration) {
	name = s.sign(s.cluster.c, shutdownBody(s.cluster), true, life)
	plan := s.planOfOperation(name)
	require.Empty(s.t, plan.Blockers)
	stated := regexp.MustCompile(`takes at most (\w+)`).FindStringSubmatch(strings.Join(plan.Steps, "\n"))
	require.NotNil(s.t, stated, plan.Steps)
	planned, err := time.ParseDuration(stated[1])
	require.NoError(s.t, err)

	file := "operations/" + name + ".yaml"
	require.NoError(s.t, statefile.PutInbox(s.t.Context(), s.w.store, "prod", name, []byte(s.fleet.operations[file]), []byte(s.fleet.operations[file+".sig"])))
	delete(s.fleet.operations, file)
	delete(s.fleet.operations, file+".sig")
	return name, planned
}

// planOfOperation describes an operation that is signed and not yet pushed.
func (s *scenario) planOfOperation(name string) opplan.OperationPlan {
	tree := fstest.MapFS{}
	s.locked(func() {
		for path, text := range s.fleet.files() {
			tree[path] = &fstest.MapFile{Data: []byte(text)}
		}
	})
	fleet, problems := schema.Load(tree, []string{"."})
	require.Empty(s.t, problems)
	cluster := core.Cluster{Object: fleet.Cluster("prod"), Machines: fleet.Machines, Backups: fleet.Backups}
	for _, op := range fleet.Operations {
		if op.Metadata.Name == name {
			return opplan.DescribeOperation(cluster, s.state(), op)
		}
	}
	s.t.Fatal("no operation " + name)
	return opplan.OperationPlan{}
}

// timeUntilOff returns how long it takes until only the named machines run.
func (s *scenario) timeUntilOff(except ...string) time.Duration {
	began := time.Now()
	require.True(s.t, s.until(time.Hour, func() bool { return len(s.powered()) == len(except) }), "still on: %v", s.powered())
	require.ElementsMatch(s.t, except, s.powered())
	return time.Since(began)
}

func TestShutdown_WithSilentStoreAndGit(t *testing.T) {
	t.Parallel()
	measure := func(silent bool, result string) (took time.Duration) {
		play(t, 3, 2, func(s *scenario) {
			s.awaitFirstSnapshot()
			if silent {
				s.locked(func() { s.w.bucketSilent, s.hosts[0].away = true, gitSilent })
			}
			s.sleep(2 * time.Minute)
			name, planned := s.submitShutdown(30 * time.Minute)
			took = s.timeUntilOff()
			t.Logf("silent=%t: off after %s; the plan stated %s", silent, took.Round(time.Second), planned)
			require.LessOrEqual(s.t, took, planned)
			require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationShutDown).Message), result)
			require.Equal(s.t, []string{"w-1", "w-2"}, s.calls("shutdown")[:2])
		}, withBackups, withInbox)
		return took
	}
	working := measure(false, "stored etcd-")
	require.LessOrEqual(t, measure(true, "no snapshot was taken")-working, 5*time.Minute)
}

func TestShutdown_SnapshotDoesNotUseUpAShortLife(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.locked(func() { s.w.bucketSilent = true })
		name := s.sign(s.cluster.c, shutdownBody(s.cluster), true, 2*time.Minute)
		s.push(name)
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationShutDown).Message), "no snapshot was taken")
	}, withBackups)
}

func TestShutdown_SkipsAPausedMachine(t *testing.T) {
	t.Parallel()
	for _, paused := range []string{"w-1", "cp-2"} {
		play(t, 3, 2, func(s *scenario) {
			s.cluster.paused = paused
			name := s.signClusterShutdown(s.cluster)
			require.Contains(s.t, strings.Join(s.planOfOperation(name).Warnings, "\n"), paused+" is paused in Git, so it stays on")
			s.timeUntilOff(paused)
			require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationShutDown).Message), "paused in Git, and sent no request: "+paused)
			s.powerUpAll()
			s.awaitOperation(name, clusterstate.OperationCompleted)
		})
	}
}

func TestShutdown_DoesNotWaitForABlockedDrain(t *testing.T) {
	t.Parallel()
	signed := func(action string) func(*scenario) {
		return func(s *scenario) { s.signAction(action, "w-1", "") }
	}
	for name, change := range map[string]func(*scenario){
		"config": changeWithReboot, "upgrade": upgradeTalos, "signed reboot": signed("reboot"), "signed shutdown": signed("shutdown"),
		"signed upgrade": func(s *scenario) {
			s.cluster.reboots = "manual"
			upgradeTalos(s)
			s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
			s.signUpgrade(s.cluster, "w-1", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				release := s.holdDrain("w-1")
				change(s)
				s.await("the drain", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
				shutdown, _ := s.submitShutdown(30 * time.Minute)
				require.True(s.t, s.until(2*time.Minute, func() bool { return len(s.calls("shutdown")) > 0 }))
				s.awaitOperation(shutdown, clusterstate.OperationShutDown)

				release()
				s.powerUpAll()
				s.awaitOperation(shutdown, clusterstate.OperationCompleted)
				if name == "signed shutdown" { // Its machine has booted since.
					s.awaitOperation("op-1", clusterstate.OperationCancelled)
					s.awaitUpgraded()
					return
				}
				for _, op := range s.state().Operations {
					if op.Phase == clusterstate.OperationPaused {
						require.Contains(s.t, display.Text(op.Failure), "gave way to the cluster shutdown")
						s.control(s.cluster, op, true, "")
					}
				}
				// A config that was staged has taken effect with the power cycle.
				continued := func() bool {
					return s.rebootsOf("w-1") > 0 || name == "config" && readout.Of(s.state().Ready).Status
				}
				require.True(s.t, s.until(20*time.Minute, continued), "the interrupted work continues")
			}, withInbox)
		})
	}
}

func TestShutdown_DoesNotWaitForTheDrainOfARollback(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commitTo("cp-2", fileWith("valid")+"\ncluster: {apiServer: {extraArgs: {"+model.FlagStopsAPIServer+": '1'}}}")
		s.awaitCall("reboot", "cp-2")
		release := s.holdDrain("cp-2")
		s.await("the rollback's drain", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollback != nil && statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "drain"
		})
		shutdown, _ := s.submitShutdown(30 * time.Minute)
		require.True(s.t, s.until(2*time.Minute, func() bool { return len(s.calls("shutdown")) > 0 }))
		s.awaitOperation(shutdown, clusterstate.OperationShutDown)
		release()
		s.powerUpAll()
		s.awaitOperation(shutdown, clusterstate.OperationCompleted)
		s.awaitStatus("cp-2", "rolled back")
	}, withInbox)
}

func TestShutdown_ExpiresBeforeItsFirstCall(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.hosts[0].link(s.machine("w-1").IP).mode = "refused" })
		name := s.sign(s.cluster.c, shutdownBody(s.cluster), true, 10*time.Minute)
		s.push(name)
		paused := s.awaitOperation(name, clusterstate.OperationPaused)
		s.locked(func() { s.hosts[0].link(s.machine("w-1").IP).mode = "" })
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationRefused).Message), "before it had stopped a machine")
		require.NotContains(s.t, s.shownRemedies(), "resume")

		s.control(s.cluster, paused, true, "")
		require.Equal(s.t, "IsOver", s.awaitOperation("op-2", clusterstate.OperationRefused).Refusal)
		require.Empty(s.t, s.calls("shutdown"))
	})
}

func TestShutdown_ThatPausedEndsAfterAPowerCut(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect}) })
		name := s.signClusterShutdown(s.cluster)
		s.awaitOperation(name, clusterstate.OperationPaused)
		s.power(false, "cp-1", "w-1")
		s.sleep(5 * time.Minute)
		s.power(true, "cp-1", "w-1")
		s.awaitOperation(name, clusterstate.OperationCancelled)
		s.awaitReady()
		require.Equal(s.t, []string{"w-1"}, s.calls("shutdown"))
	})
}

func TestShutdown_PassesAPausedOperation(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		reboot := s.signAction("reboot", "w-1", "")
		s.awaitCall("reboot", "w-1")
		s.power(false, "w-1")
		s.awaitOperation(reboot, clusterstate.OperationPaused)
		s.submitShutdown(30 * time.Minute)
		s.timeUntilOff()
	}, withInbox)
}

func TestShutdown_PassesAnOperationOnAPausedMachine(t *testing.T) {
	t.Parallel()
	for name, sign := range map[string]func(*scenario) string{
		"reboot": func(s *scenario) string { return s.signAction("reboot", "w-1", "") },
		"upgrade": func(s *scenario) string {
			s.cluster.reboots = "manual"
			upgradeTalos(s)
			s.awaitOperation(s.signUpgrade(s.cluster, "cp-1", ""), clusterstate.OperationCompleted)
			return s.signUpgrade(s.cluster, "w-1", "")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				release := s.holdDrain("w-1")
				held := sign(s)
				s.await("the drain", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
				s.cluster.paused = "w-1"
				s.push("pause")
				s.awaitStatus("w-1", "^Paused")
				shutdown, planned := s.submitShutdown(30 * time.Minute)
				require.Less(s.t, s.timeUntilOff("w-1"), planned)
				s.awaitOperation(shutdown, clusterstate.OperationShutDown)

				release()
				s.powerUpAll()
				s.awaitOperation(shutdown, clusterstate.OperationCompleted)
				s.cluster.paused = ""
				s.control(s.cluster, s.awaitOperation(held, clusterstate.OperationPaused), true, "")
				s.awaitOperation(held, clusterstate.OperationCompleted)
			}, withInbox)
		})
	}
}

func TestShutdown_LosesItsMachinesDuringTheSnapshot(t *testing.T) {
	t.Parallel()
	interrupt := func(trouble func(*scenario), want clusterstate.OperationPhase, calls ...string) {
		play(t, 1, 0, func(s *scenario) {
			s.awaitFirstSnapshot()
			s.locked(func() { s.w.bucketSilent = true })
			name, _ := s.submitShutdown(30 * time.Minute)
			s.awaitStep(name, "snapshot")
			s.sleep(time.Minute)
			trouble(s)
			s.awaitOperation(name, want)
			require.Equal(s.t, calls, s.calls("shutdown"))
		}, withBackups, withInbox)
	}
	interrupt(func(s *scenario) {
		s.locked(func() { s.hosts[0].link(s.machine("cp-1").IP).mode = "refused" })
		s.sleep(20 * time.Second)
		s.locked(func() { s.hosts[0].link(s.machine("cp-1").IP).mode = "" })
	}, clusterstate.OperationShutDown, "cp-1")
	interrupt(func(s *scenario) {
		s.power(false, "cp-1")
		s.sleep(20 * time.Second)
		s.power(true, "cp-1")
	}, clusterstate.OperationCancelled)
}

func TestShutdown_ThatPausedEndsOnceExpiredAndAllRun(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.machine("w-2").Inject(model.Fault{Method: model.AnySequence, Kind: model.DropEffect}) })
		name := s.sign(s.cluster.c, shutdownBody(s.cluster), true, 10*time.Minute)
		s.push(name)
		s.sleep(30 * time.Minute)
		s.awaitOperation(name, clusterstate.OperationPaused) // It can be resumed while w-1 is off.
		s.power(true, "w-1")
		require.Contains(s.t, display.Text(s.awaitOperation(name, clusterstate.OperationCancelled).Message), "it expired")
		s.awaitReady()
	})
}

func TestShutdown_DoesNotWaitForARotation(t *testing.T) {
	t.Parallel()
	for _, authority := range []secretbundle.Authority{secretbundle.AuthorityTalos, secretbundle.AuthorityKubernetes} {
		for _, phase := range []clusterstate.RotationPhase{clusterstate.RotationAccept, clusterstate.RotationIssue, clusterstate.RotationDrop} {
			t.Run(string(authority)+" "+string(phase), func(t *testing.T) {
				t.Parallel()
				play(t, 3, 2, func(s *scenario) {
					s.awaitFirstSnapshot()
					rotation := s.signRotation(s.cluster, authority)
					s.awaitTurn(phase, "cp-1")
					s.locked(func() { s.w.bucketSilent = true })
					shutdown, planned := s.submitShutdown(30 * time.Minute)
					require.Less(s.t, s.timeUntilOff(), planned)
					s.awaitOperation(shutdown, clusterstate.OperationShutDown)

					s.locked(func() { s.w.bucketSilent = false })
					s.powerUpAll()
					require.Contains(s.t, display.Text(s.awaitOperation(shutdown, clusterstate.OperationCompleted).Message), "restarted and Ready")
					s.control(s.cluster, s.awaitOperation(rotation, clusterstate.OperationPaused), true, "")
					s.awaitOperation(rotation, clusterstate.OperationCompleted)
				}, withBackups, withInbox)
			})
		}
	}
}
