package soak

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

// withAgentDown stops the agent, runs meanwhile, and lets the next agent start.
func (s *scenario) withAgentDown(meanwhile func()) {
	back := make(chan struct{})
	defer close(back)
	s.locked(func() {
		s.w.foreground = func(ctx context.Context, next *process) {
			select {
			case <-back:
				_ = next.agent.Run(ctx)
			case <-ctx.Done():
			}
		}
	})
	s.hosts[0].process.stop()
	s.sleep(time.Minute)
	meanwhile()
}

func TestShutdown_SignedBeforeAPowerCut(t *testing.T) {
	t.Parallel()
	cluster := func(s *scenario) string { return s.signClusterShutdown(s.cluster) }
	machine := func(s *scenario) string { return s.signAction("shutdown", "w-1", "") }
	all := []string{"cp-1", "w-1", "w-2"}
	for name, test := range map[string]struct {
		sign          func(*scenario) string
		cut, restored []string
		want          clusterstate.OperationPhase
	}{
		"all have booted":          {cluster, all, all, clusterstate.OperationCancelled},
		"one is still off":         {cluster, all, all[:2], clusterstate.OperationCancelled},
		"only one has booted":      {cluster, all[2:], all[2:], clusterstate.OperationShutDown},
		"the machine has booted":   {machine, all[1:2], all[1:2], clusterstate.OperationCancelled},
		"another machine rebooted": {machine, all[2:], all[2:], clusterstate.OperationShutDown},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				var op string
				s.withAgentDown(func() {
					op = test.sign(s)
					s.power(false, test.cut...)
					s.sleep(3 * time.Minute)
					s.locked(func() { s.machine("w-1").ClockOffset = -time.Hour })
					s.power(true, test.restored...)
					s.sleep(5 * time.Minute)
				})
				ended := s.awaitOperation(op, test.want)
				if test.want == clusterstate.OperationCancelled {
					require.Contains(s.t, display.Text(ended.Message), "restarted after the shutdown was signed")
					require.Empty(s.t, s.calls("shutdown"))
					s.awaitOperation(test.sign(s), clusterstate.OperationShutDown)
				}
			}, unreported)
		})
	}
}

func TestShutdown_OutlastsARebootByIchor(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.signAction("reboot", "cp-1", "")
		s.awaitCall("reboot", "cp-1")
		name, _ := s.submitShutdown(30 * time.Minute)
		s.awaitOperation(name, clusterstate.OperationShutDown)
		require.Equal(s.t, []string{"reboot cp-1", "shutdown cp-1"}, s.journal("reboot", "shutdown"))
	}, withInbox)
}

func TestRestore_ExpiresWhileTheAgentIsDown(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.withAgentDown(func() {
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.sleep(61 * time.Minute)
		})
		require.Regexp(s.t, "expired.*'ichor restore --live --cluster prod --backup "+backupName+" --snapshot etcd-",
			display.Text(s.awaitOperation("op-1", clusterstate.OperationRefused).Message))
		require.Empty(s.t, s.calls("reset-ephemeral"))
	}, withBackups, unreported)
}

func TestRestore_InterruptedPastItsExpiry(t *testing.T) {
	t.Parallel()
	for _, marked := range []bool{false, true} {
		play(t, 1, 0, func(s *scenario) {
			s.awaitFirstSnapshot()
			s.locked(func() { s.w.bucketSilent = !marked })
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.await("its start", func(state *clusterstate.State) bool {
				op := restoreOf(state)
				return op != nil && op.Once && op.Marked == marked
			})
			s.withAgentDown(func() {
				s.locked(func() { s.w.bucketSilent = false })
				s.sleep(90 * time.Minute)
			})
			if !marked {
				paused := s.awaitOperation("op-1", clusterstate.OperationPaused)
				require.Contains(s.t, display.Text(paused.Message), "nothing was changed: the restore expired")
				require.Empty(s.t, s.calls("reset-ephemeral"))
				s.control(s.cluster, paused, true, "")
			}
			s.awaitOperation("op-1", clusterstate.OperationCompleted)
		}, withBackups, unreported)
	}
}

func TestShutdown_PowerCutDuringARollout(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.cluster.live++
		s.push("a change that needs no reboot")
		s.await("the rollout", func(state *clusterstate.State) bool { return statetest.Alone(state).Rollout != nil })
		var op string
		s.withAgentDown(func() {
			op = s.signClusterShutdown(s.cluster)
			s.power(false, "cp-1")
			s.sleep(3 * time.Minute)
			s.power(true, "cp-1")
			s.sleep(5 * time.Minute)
		})
		require.Contains(s.t, display.Text(s.awaitOperation(op, clusterstate.OperationCancelled).Message), "restarted after the shutdown was signed")
		require.Empty(s.t, s.calls("shutdown"))
	}, unreported)
}

func TestShutdown_ArrivesAfterARebootByIchor(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(fileWith("valid"))
		s.awaitCall("reboot", "cp-1")
		boot := s.state().Machines["cp-1"].BootID
		op := s.sign(s.cluster.c, nodeBody(s.machine("cp-1"), "shutdown", ""), true, time.Hour)
		s.await("the new boot", func(state *clusterstate.State) bool {
			return state.Machines["cp-1"].BootID != boot && state.LoneIntent() == nil
		})
		s.push(op)
		s.await("its arrival", func(state *clusterstate.State) bool { return len(state.Operations) > 0 })
		s.sleep(5 * time.Minute)
		require.NotContains(s.t, display.Text(s.operationNamed(op).Message), "restarted after the shutdown was signed")
	}, unreported)
}

func TestShutdown_PowerCutAfterARebootByIchor(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		boot := s.state().Machines["cp-1"].BootID
		s.commit(fileWith("valid"))
		s.awaitCall("reboot", "cp-1")
		op := s.signClusterShutdown(s.cluster)
		s.await("the new boot", func(state *clusterstate.State) bool {
			return state.Machines["cp-1"].BootID != boot && state.LoneIntent() == nil
		})
		s.withAgentDown(func() {
			s.power(false, "cp-1")
			s.sleep(3 * time.Minute)
			s.power(true, "cp-1")
			s.sleep(5 * time.Minute)
		})
		require.Contains(s.t, display.Text(s.awaitOperation(op, clusterstate.OperationCancelled).Message), "restarted after the shutdown was signed")
		require.Empty(s.t, s.calls("shutdown"))
	}, unreported)
}

func TestShutdown_OutlastsARebootByARollout(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(fileWith("valid"))
		s.awaitCall("reboot", "cp-1")
		s.awaitOperation(s.signClusterShutdown(s.cluster), clusterstate.OperationShutDown)
	}, unreported)
}
