package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// hangKubelet returns once the machine counts as needing repair.
func (s *scenario) hangKubelet(name string) {
	s.hang("kubelet", name)
	s.sleep(3 * time.Minute)
}

func TestHungKubelet_DoesNotDelayOperation(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		command, machine, call string
		phase                  clusterstate.OperationPhase
		minutes                time.Duration
	}{
		{"node reboot cp-3", "cp-3", "reboot", clusterstate.OperationCompleted, 5},
		{"node reboot w-1", "w-1", "reboot", clusterstate.OperationCompleted, 5},
		{"node shutdown w-1", "w-1", "shutdown", clusterstate.OperationShutDown, 5},
		{"node remove w-1", "w-1", "reset-machine", clusterstate.OperationCompleted, 18}, // It must stay off for 15.
	} {
		t.Run(c.command, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.hangKubelet(c.machine)
				signed := time.Now()
				s.awaitOperation(s.typed("ichor "+c.command), c.phase)
				s.t.Log("took", time.Since(signed))
				require.Less(s.t, time.Since(signed), c.minutes*time.Minute)
				require.Equal(s.t, []string{c.machine}, s.calls("restart-service"))
				require.Equal(s.t, []string{c.machine}, s.calls(c.call))
				require.False(s.t, s.state().Machines[c.machine].KubeletRestarted)
			})
		})
	}
}

func TestHungKubelet_DoesNotDelayClusterShutdown(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.hangKubelet("w-1")
		signed := time.Now()
		s.awaitOperation(s.signClusterShutdown(s.cluster), clusterstate.OperationShutDown)
		s.t.Log("took", time.Since(signed))
		require.Less(s.t, time.Since(signed), 10*time.Minute)
		require.Equal(s.t, []string{"w-2", "w-1", "cp-1"}, s.calls("shutdown"), "healthy machines do not wait for the restart")
	}, withBackups)
}

func TestHungKubelet_RebootGoesAheadIfRestartFails(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Inject(model.Fault{Method: "ServiceRestart", Kind: model.DropEffect}) })
		s.hangKubelet("w-1")
		reboot := s.typed("ichor node reboot w-1")
		message := display.Text(s.awaitOperation(reboot, clusterstate.OperationPaused).Message)
		require.Contains(s.t, message, "Talos is still stopping it, and waits up to 20 minutes for a kubelet that hangs")
		require.NotContains(s.t, message, "drops requests")
		s.awaitOperation(reboot, clusterstate.OperationCompleted)
		require.Equal(s.t, []string{"w-1"}, s.calls("restart-service"))
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	})
}

// The agent dies after each of its writes and calls, from the signature to the reboot. The worker
// is the last one, and its recovery in between must not bring back the guard of the skipped drain.
func TestHungKubelet_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "a reboot with a hung kubelet", 1, func(t *testing.T, n int) (beforeReboot bool) {
		play(t, 1, 2, func(s *scenario) {
			s.die("w-2")
			s.hangKubelet("w-1")
			first := s.hosts[0].process
			killAtEffect(first, n)
			reboot := s.typed("ichor node reboot w-1")
			s.await("the crash", func(state *clusterstate.State) bool {
				beforeReboot = state.LoneIntent() == nil || state.LoneIntent().Action != "reboot"
				return first.isDead()
			})
			if !beforeReboot {
				require.Equal(s.t, []string{"w-1"}, s.calls("restart-service"), "the crash points were not reached")
				return
			}
			s.promptly(reboot)
			require.Equal(s.t, []string{"w-1"}, s.calls("restart-service"))
			require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
		}, unschedulableControlPlanes)
		return beforeReboot
	})
}
