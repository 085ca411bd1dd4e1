package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// holdDrain keeps a machine's drain from finishing until the result is called.
func (s *scenario) holdDrain(name string) (release func()) {
	s.locked(func() { s.machine(name).Node.Held, s.machine(name).Node.Pods = "is held by the budget shop/web", 1 })
	return func() { s.locked(func() { s.machine(name).Node.Held = "" }) }
}

// requirePauses pauses an operation, and requires that it then sends nothing until it is resumed.
func (s *scenario) requirePauses(op *clusterstate.OperationState, whilePaused func()) {
	s.t.Helper()
	pause := s.pause(s.cluster, op)
	s.awaitOperation(pause, clusterstate.OperationCompleted)
	op = s.awaitOperation(op.Name, clusterstate.OperationPaused)
	require.Contains(s.t, display.Text(op.Failure), "paused by "+pause)
	whilePaused()
	time.Sleep(10 * time.Minute)
	require.Equal(s.t, op.Sent, s.awaitOperation(op.Name, clusterstate.OperationPaused).Sent)
	require.Nil(s.t, s.state().Lock)
	s.control(s.cluster, op, true, "")
}

func TestPause_DuringADrain(t *testing.T) {
	t.Parallel()
	for action, call := range map[string]string{"reboot": "reboot", "remove": "reset-machine", "upgrade": "install"} {
		t.Run(action, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				release := s.holdDrain("w-1")
				name := "op-1"
				if action == "upgrade" {
					manualReboots(s)
					s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
					s.signUpgrade(s.cluster, "w-1", "")
				} else {
					s.signAction(action, "w-1", "")
				}
				s.await("the cordon", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
				s.requirePauses(s.awaitOperation(name, clusterstate.OperationRunning), func() {
					release()
					time.Sleep(time.Minute)
					require.Empty(s.t, s.each(cordonOf))
					require.Empty(s.t, s.calls(call))
				})
				s.awaitOperation(name, clusterstate.OperationCompleted)
				require.Equal(s.t, []string{"w-1"}, s.calls(call))
			})
		})
	}
}

func TestPause_AtTheHealthGates(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.setDatabase("ready: false")
		s.declare(databaseGate)
		name := s.signAction("reboot", "w-1", "")
		s.requirePauses(s.awaitStep(name, "gates"), func() { s.setDatabase("ready: true") })
		s.awaitOperation(name, clusterstate.OperationCompleted)
	})
}

func TestPause_BetweenTheCallsOfARemoval(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		name := s.signAction("remove", "w-1", "")
		s.requirePauses(s.awaitStep(name, "wipe"), func() {
			require.Equal(s.t, []string{"w-1"}, s.calls("reset-machine"))
			require.Empty(s.t, s.calls("delete-node"))
		})
		s.awaitOperation(name, clusterstate.OperationCompleted)
	})
}

func TestPause_LetsARebootFinish(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		var unhang func()
		s.locked(func() { unhang = s.machine("w-1").Inject(model.Fault{Method: model.BeforeGoingDown, Kind: model.Hang}) })
		name := s.signAction("reboot", "w-1", "")
		pause := s.pause(s.cluster, s.awaitStep(name, "reboot"))
		s.awaitOperation(pause, clusterstate.OperationPending)
		s.locked(unhang)
		require.Zero(s.t, s.awaitOperation(name, clusterstate.OperationCompleted).Pause)
		require.Equal(s.t, "IsOver", s.awaitOperation(pause, clusterstate.OperationRefused).Refusal)
	})
}

func TestPause_ClusterShutdown(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		name := s.signClusterShutdown(s.cluster)
		op := s.awaitStep(name, "workers")
		plain := *op
		plain.Override = false
		require.Equal(s.t, "NamespaceWrong", s.awaitOperation(s.pause(s.cluster, &plain), clusterstate.OperationRefused).Refusal)
		s.requirePauses(op, func() { s.commit(fileWith("valid")) })
		require.Equal(s.t, []string{"cp-1"}, s.powered())
		op = s.awaitOperation(name, clusterstate.OperationShutDown)
		require.Empty(s.t, s.having("valid"), "a paused shutdown still excludes rollouts")
		require.Equal(s.t, "NotRunning", s.awaitOperation(s.pause(s.cluster, op), clusterstate.OperationRefused).Refusal)
	})
}

func TestPause_Restore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.signBackup()
		s.awaitOperation("op-1", clusterstate.OperationCompleted)
		// An unreachable control plane keeps the restore before its marker for two minutes.
		link := func(mode string) { s.locked(func() { s.hosts[0].link(s.machine("cp-3").IP).mode = mode }) }
		link("refused")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.requirePauses(s.awaitStep("op-2", "looking"), func() { link("") })

		s.await("the marker", func(state *clusterstate.State) bool { return restoreOf(state).Marked })
		require.Equal(s.t, "PastMarker", s.awaitOperation(s.pause(s.cluster, restoreOf(s.state())), clusterstate.OperationRefused).Refusal)
		require.Equal(s.t, 1, s.awaitOperation("op-2", clusterstate.OperationCompleted).Pause)
	}, withBackups)
}

func TestPause_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "pausing a drain", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 2, func(s *scenario) {
			release := s.holdDrain("w-1")
			name := s.signAction("reboot", "w-1", "")
			s.await("the cordon", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
			first := s.hosts[0].process
			pause := s.pause(s.cluster, s.awaitOperation(name, clusterstate.OperationRunning))
			killAtEffect(first, n)
			s.await("the pause to be accepted", func(state *clusterstate.State) bool {
				return slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool { return op.Name == pause })
			})
			release()
			s.awaitOperation(pause, clusterstate.OperationCompleted)
			require.Equal(s.t, 1, s.awaitOperation(name, clusterstate.OperationPaused).Pause)
			require.Empty(s.t, s.each(cordonOf))
			require.Empty(s.t, s.calls("reboot"))
			killed = first.isDead()
			require.True(s.t, killed || n > 3, "the crash points were not reached")
		})
		return killed
	})
}

func TestDrain_PauseDoesNotUseUpItsTimeout(t *testing.T) {
	t.Parallel()
	for _, paused := range []string{"prod", "w-1"} {
		t.Run(paused, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				release := s.holdDrain("w-1")
				name := s.typed("ichor node reboot w-1 --cluster prod")
				s.awaitCordons("w-1")
				s.cluster.paused = paused
				s.push("a pause")
				s.sleep(25 * time.Minute)

				s.cluster.paused = ""
				s.push("the pause ends")
				s.sleep(4 * time.Minute)
				release()
				op := s.awaitCompletedOrPaused(name)
				require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
			})
		})
	}
}
