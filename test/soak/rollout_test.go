package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func apiServerFlag(name string) string {
	return fmt.Sprintf("cluster: {apiServer: {extraArgs: {%s: '1'}}}", name)
}

func etcdFlag(name string) string {
	return fmt.Sprintf("cluster: {etcd: {extraArgs: {%s: '1'}}}", name)
}

func kubeletFlag(name string) string {
	return fmt.Sprintf("machine: {kubelet: {extraArgs: {%s: '1'}}}", name)
}

func fileWith(name string) string {
	return fmt.Sprintf("machine: {files: [{path: /var/f, op: create, permissions: 0o644, content: '%s: 1'}]}", name)
}

// badChange is a patch that Talos accepts and that stops a component.
type badChange struct {
	component, setting string
	patch              func(setting string) string
}

var badChanges = []badChange{
	{"kube-apiserver", model.FlagStopsAPIServer, apiServerFlag},
	{"kubelet", model.FlagStopsKubelet, kubeletFlag},
	{"etcd", model.FlagStopsEtcd, etcdFlag},
	{"boot", model.SettingStopsBoot, fileWith},
}

func eachBadChange(t *testing.T, script func(*scenario, badChange)) {
	for _, bad := range badChanges {
		for _, count := range []int{1, 3} {
			t.Run(fmt.Sprintf("%s/%d", bad.component, count), func(t *testing.T) {
				play(t, count, 1, func(s *scenario) { script(s, bad) })
			})
		}
	}
}

// awaitRollback returns the stopped rollout once its machine has recovered.
func (s *scenario) awaitRollback() *clusterstate.RolloutState {
	s.t.Helper()
	s.await("the rollback", func(state *clusterstate.State) bool {
		r := statetest.Alone(state).Rollout
		return r != nil && r.Stopped != diag.None && statetest.Alone(state).Rollback == nil && s.machine(r.Machine).NotReady() == ""
	})
	return statetest.Alone(s.state()).Rollout
}

func TestRollout_RestartsOneAPIServerAtATime(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(apiServerFlag("valid"))
		s.awaitReady()
		require.Len(s.t, s.having("valid"), 3)
		require.Equal(s.t, 2, s.fewestServing)
	})
}

func TestRollout_RollsBackBadChange(t *testing.T) {
	t.Parallel()
	eachBadChange(t, func(s *scenario, bad badChange) {
		s.commit(bad.patch(bad.setting))
		stopped := s.awaitRollback()
		s.awaitStatus(stopped.Machine, "^RolloutStopped: .* was rolled back: .*"+bad.component)
		time.Sleep(15 * time.Minute)
		require.Empty(s.t, s.having(bad.setting))
		require.Subset(s.t, []string{stopped.Machine}, append(s.calls("config-try"), s.calls("config-stage")...))

		s.commit("")
		s.awaitReady()
		require.GreaterOrEqual(s.t, s.fewestServing, s.cluster.count-1)
	})
}

func TestRollout_CorrectionOvertakesRollback(t *testing.T) {
	t.Parallel()
	eachBadChange(t, func(s *scenario, bad badChange) {
		s.commit(bad.patch(bad.setting))
		s.await("the bad config", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && s.machine(statetest.Alone(state).Rollout.Machine).Active.Has(bad.setting)
		})
		s.commit(bad.patch("valid"))
		s.awaitReady()
		require.Empty(s.t, s.having(bad.setting))
		require.GreaterOrEqual(s.t, s.fewestServing, s.cluster.count-1)
	})
}

func TestRollout_RepairsClusterThatIsDown(t *testing.T) {
	t.Parallel()
	eachBadChange(t, func(s *scenario, bad badChange) {
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				if patch := bad.patch(bad.setting); m.ControlPlane() || !forControlPlanes(patch) {
					s.patchByHand(m, patch)
				}
				m.PowerCycle()
			}
		})
		s.await("the outage", func(state *clusterstate.State) bool { return !readout.Of(state.Ready).Status })
		s.awaitReady()
		require.Empty(s.t, s.having(bad.setting))
	})
}

func TestRollout_MachinesThatWereAlreadyFailing(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.locked(func() {
			for _, m := range s.cluster.c.Machines {
				m.Unmet = "time: time is not synced"
			}
		})
		s.commit(fileWith(model.SettingStopsBoot))
		stopped := s.awaitRollback()
		require.Equal(s.t, []string{stopped.Machine, stopped.Machine}, s.calls("reboot"))

		s.commit(fileWith("valid"))
		s.await("the last worker", func(state *clusterstate.State) bool { return s.machine("w-3").Active.Has("valid") })
		s.locked(func() {
			require.False(s.t, s.machine("w-1").Node.Unschedulable)
			require.False(s.t, s.machine("w-2").Node.Unschedulable)
		})
	})
}

func TestRollout_RollsBackCrashingAPIServerEarly(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(fileWith("valid"))
		s.awaitReady()
		s.fleet.bad["clusters/prod/controlplane.yaml"] = apiServerFlag(model.FlagStopsAPIServer)
		s.push("a bad flag after a reboot")
		s.awaitRollback()
		require.Equal(s.t, []string{"cp-1"}, s.calls("config-confirm"), "Ichor applies the previous config itself")
	})
}

func TestRollout_SignedRebootRepairsMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m := s.machine("cp-1")
		s.cluster.reboots = "manual"
		s.commit("")
		s.awaitReady()
		s.locked(func() {
			s.patchByHand(m, etcdFlag(model.FlagStopsEtcd))
			m.PowerCycle()
		})
		s.awaitStatus("cp-1", "^RebootRequired: .*ichor node reboot cp-1 --skip-drain")
		s.push(s.sign(s.cluster.c, nodeBody(m, schema.ActionReboot, "    skipDrain: true\n"), false, time.Hour))
		s.awaitReady()
	})
}

func TestRollback_KeepsTheRequestOfAnUpgrade(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.breakWith(fragile, "cp-1")
		s.commit(fileWith(fragile))
		s.awaitStatus("cp-1", "is being rolled back")
		s.bump("v1.13.6", "v1.36.3")
		s.awaitStatus("cp-1", "was rolled back")
		s.commit("")
		s.requireSuccess()
		require.Contains(s.t, s.machine("cp-1").Active.Images.Kubelet, "v1.36.3")
	})
}

// TestRollback_AgentKilled kills the agent after each state write of a failing change in turn.
func TestRollback_AgentKilled(t *testing.T) {
	t.Parallel()
	for _, bad := range []badChange{badChanges[0], badChanges[2]} {
		atEachPoint(t, "rollback, "+bad.component, 4, func(t *testing.T, write int) (killed bool) {
			play(t, 3, 0, func(s *scenario) {
				first := s.hosts[0].process
				killAfterWrites(first, write)
				s.commit(bad.patch(bad.setting))
				s.await("the rollout to stop", func(state *clusterstate.State) bool {
					return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Stopped != diag.None
				})
				killed = first.isDead()
				s.awaitRollback()
				require.Empty(s.t, s.having(bad.setting))
				s.commit("")
				s.awaitReady()
				require.Empty(s.t, s.having(bad.setting))
				require.LessOrEqual(s.t, len(s.calls("reboot")), 2)
				require.Equal(s.t, 2, s.fewestServing)
			})
			return killed
		})
	}
}

func killAfterWrites(p *process, writes int) {
	p.after(1, func(point string) {
		if point == "after put prod/state.json" {
			writes--
		}
		if writes == 0 {
			p.kill(point)
			return
		}
		killAfterWrites(p, writes)
	})
}

func TestRollout_RebootOrder(t *testing.T) {
	t.Parallel()
	play(t, 3, 3, func(s *scenario) {
		s.locked(func() {
			require.Equal(s.t, s.machine("cp-1").Member, s.machine("cp-1").Etcd.Leader)
			s.w.spoil = func(_ *process, c *reconcile.Config) { c.NodeName = "w-1" }
			s.machine("w-3").Node.Unschedulable = true
		})
		s.hosts[0].process.kill("to move to w-1")
		s.commit(fileWith("valid"))
		s.awaitStatus("w-2", "w-3 is cordoned.*kubectl uncordon w-3")
		s.locked(func() { s.machine("w-3").Node.Unschedulable = false })
		s.awaitReady()
		require.Equal(s.t, []string{"cp-2", "cp-3", "cp-1", "w-3", "w-2", "w-1"}, s.calls("reboot"))
	})
}

func TestRollout_RetriesWhenDrainSettingsChange(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		node := s.machine("cp-2").Node
		s.locked(func() { node.Pods, node.Held = 1, "is held by the budget shop/web" })
		s.commit(fileWith("valid"))
		s.awaitStatus("cp-2", "^DrainFailed: cp-2 was not rebooted: .*budget shop/web.*--skip-drain")

		s.locked(func() { node.Held = "" })
		s.cluster.reboots = "automatic, drain: {force: true}"
		s.push("force drains")
		pushed := time.Now()
		s.await("the reboot", func(*clusterstate.State) bool { return s.machine("cp-2").Active.Has("valid") })
		require.Less(s.t, time.Since(pushed), 4*time.Minute, "the next dry run is five modelled minutes away")
	})
}

func TestRollout_RecognizesOwnStagedConfigAfterPartition(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		m := s.machine("cp-1")
		s.locked(func() {
			s.w.look = func(m *model.Machine) *model.Machine {
				if m.Persistent.Has("first") {
					return &model.Machine{Name: m.Name, Cluster: m.Cluster}
				}
				return m
			}
		})
		s.commit(fileWith("first"))
		s.await("the agent to give up", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Stopped != diag.None
		})
		s.commit(fileWith("second"))
		s.await("the commit", func(*clusterstate.State) bool { return true })
		s.locked(func() { s.w.look = nil })
		s.awaitReady()
		require.Equal(s.t, []string{m.Name}, s.having("second"))
	})
}

// After a cold start, one control plane may be staged before another is known to be broken.
func TestRollout_DeferredRebootYieldsToARepair(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		release := s.holdDrain("cp-2")
		s.commit(fileWith("valid"))
		s.await("a failed drain", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "reboot-later"
		})
		s.locked(func() { s.patchByHand(s.machine("cp-3"), apiServerFlag(model.FlagStopsAPIServer)) })
		release()
		s.awaitReady()
		require.Equal(s.t, "cp-3", s.calls("reboot")[0])
	})
}
