package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/crashmatrix"
)

var rotationPhases = []clusterstate.RotationPhase{clusterstate.RotationAccept, clusterstate.RotationIssue, clusterstate.RotationDrop}

func (s *scenario) signEtcdRotation() string {
	return s.signRotation(s.cluster, secretbundle.AuthorityEtcd)
}

func TestEtcdRotation_ChangesOnlyControlPlanes(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		boots := s.each(bootOf)
		s.locked(func() { m := s.machine("w-1"); m.PowerOff(); m.TouchedAt = time.Now() })
		name := s.signEtcdRotation()
		op := s.awaitOperation(name, clusterstate.OperationCompleted)
		require.Contains(s.t, display.Text(op.Message), "rotated the etcd CA on 3 machines")
		require.Equal(s.t, boots, s.each(bootOf))
		require.Equal(s.t, slices.Repeat([]string{"cp-1", "cp-2", "cp-3"}, 3), s.calls("set-cas"))
		require.Equal(s.t, 2, s.fewestServing)
		s.powerOn("w-1")
		s.awaitRotated(name)

		rotation := s.cluster.rotations.steps[0]
		_, snapshots := s.listed(s.cluster.c)
		require.Equal(s.t, rotation.To, snapshots[0].CAs.Etcd)
		earlier := slices.IndexFunc(snapshots, func(one backup.Snapshot) bool { return one.CAs.Etcd == rotation.From })
		require.Positive(s.t, earlier)
		s.restartAgent()
		require.True(s.t, s.restore(s.cluster, earlier, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.awaitReady()
	}, withLiveEtcd("v1.15"), withBackups, func(s *scenario) { s.cluster.keepLast = 20 })
}

func TestEtcdRotation_RestartIsNoFault(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		down := s.watchDown()
		s.awaitOperation(s.signEtcdRotation(), clusterstate.OperationCompleted)
		require.Empty(s.t, down())
	}, withLiveEtcd("v1.15"), withBackups)
}

// The other tests rely on this: the model, and not Ichor, decides whether members trust each other.
func TestEtcdRotation_ModelCutsOffAMemberThatSkipsAPhase(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.apply(nil)
		both, err := s.cluster.c.keys.Bundle.WithNext(s.cluster.c.keys.rotations[secretbundle.AuthorityEtcd][0].bundle)
		require.NoError(s.t, err)
		set := func(name string, stage secretbundle.CAStage) {
			s.locked(func() {
				m := s.machine(name)
				edited, err := render.SetCAs(m.Active.Provider, both.At(stage))
				require.NoError(s.t, err)
				m.Active, err = model.ParseConfig(edited.Bytes)
				require.NoError(s.t, err)
			})
			s.sleep(2 * time.Minute)
		}
		set("cp-1", secretbundle.CAIssue)
		s.locked(func() { require.False(s.t, s.machine("cp-1").Serves()) })
		set("cp-2", secretbundle.CAAccept)
		set("cp-3", secretbundle.CAAccept)
		s.locked(func() { require.True(s.t, s.machine("cp-1").Serves()) })
		set("cp-1", secretbundle.CADrop)
		s.locked(func() {
			s.machine("cp-2").PowerOff()
			require.Zero(s.t, s.cluster.c.Quorums())
		})
	}, withLiveEtcd("v1.15"), withoutAgent, unreported)
}

func TestEtcdRotation_StopsBeforeAnyChange(t *testing.T) {
	t.Parallel()
	for want, c := range map[string]struct{ setUp, prepare func(*scenario) }{
		"cp-1 runs Talos v1.13.6, and only v1.15 or later":                {func(*scenario) {}, func(*scenario) {}},
		"cp-1 has cluster.etcd.*'ichor migrate prod --contract v1.15'":    {withLiveEtcd("v1.13"), func(*scenario) {}},
		"cp-3 .*every machine must take part":                             {withLiveEtcd("v1.15"), func(s *scenario) { s.die("cp-3") }},
		"each etcd member must restart, but 2 of 2 .* quorum is 2.*third": {withLiveEtcd("v1.15"), func(s *scenario) { s.removeDead("cp-3") }},
	} {
		t.Run(want, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				c.prepare(s)
				op := s.awaitOperation(s.signEtcdRotation(), clusterstate.OperationPaused)
				require.Regexp(s.t, "^nothing was changed: .*"+want, display.Text(op.Failure))
				require.Nil(s.t, s.state().Rotation)
				require.Empty(s.t, s.calls("set-cas"))
			}, c.setUp, unreported)
		})
	}
}

func (s *scenario) removeDead(name string) {
	s.die(name)
	s.awaitOperation(s.signAction("remove", name, "    gone: true\n"), clusterstate.OperationCompleted)
	s.deleteFile(name)
}

func TestEtcdRotation_CancelDuringAccept(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		digestOf := func(m *model.Machine) string { return m.Persistent.Digest }
		before := s.each(digestOf)
		name := s.signEtcdRotation()
		op := s.stopAt(name, clusterstate.RotationAccept, "cp-3")
		require.NotEqual(s.t, before, s.each(digestOf))
		s.control(s.cluster, op, false, "")
		s.awaitOperation(name, clusterstate.OperationCancelled)
		s.sleep(20 * time.Minute)
		require.Empty(s.t, s.calls("config-try"), "no member restarts while another is down")
		s.powerOn("cp-3")
		s.awaitReady()
		require.Equal(s.t, before, s.each(digestOf))
		require.Empty(s.t, s.calls("reboot"))
	}, withLiveEtcd("v1.15"))
}

func TestEtcdRotation_ContinuesWithAReplacement(t *testing.T) {
	t.Parallel()
	for _, phase := range rotationPhases {
		t.Run(string(phase), func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				name := s.signEtcdRotation()
				op := s.stopAt(name, phase, "cp-2")
				s.removeDead("cp-2")
				s.locked(func() {
					s.want(s.cluster, "cp-4", schema.RoleControlPlane, true)
					s.machine("cp-4").Version = "v1.15.0"
				})
				s.push("a replacement")
				s.await("the replacement", func(*clusterstate.State) bool { return s.machine("cp-4").Serves() })
				s.control(s.cluster, op, true, "")
				s.awaitRotated(name)
			}, withLiveEtcd("v1.15"))
		})
	}
}

// The removal of the dead member waits for the rotation, so that must not wait for the member.
func TestEtcdRotation_PausesWhenAnotherMemberDies(t *testing.T) {
	t.Parallel()
	for turn, dead := range map[string]string{"cp-1": "cp-3", "cp-2": "cp-1"} {
		t.Run(dead, func(t *testing.T) {
			play(t, 3, 0, func(s *scenario) {
				name := s.signEtcdRotation()
				s.awaitTurn(clusterstate.RotationIssue, turn)
				s.die(dead)
				died := time.Now()
				s.restartAgent()
				s.awaitOperation(name, clusterstate.OperationPaused)
				require.Less(s.t, time.Since(died), 20*time.Minute)
				s.removeDead(dead)
			}, withLiveEtcd("v1.15"))
		})
	}
}

func TestEtcdRotation_PausedDoesNotBlockRestore(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		name := s.signEtcdRotation()
		op := s.stopAt(name, clusterstate.RotationIssue, "cp-2")
		s.powerOn("cp-2")
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
	}, withLiveEtcd("v1.15"), withBackups)
}

func TestEtcdRotation_ContinuesAfterLostState(t *testing.T) {
	t.Parallel()
	for _, phase := range rotationPhases {
		t.Run(string(phase), func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.signEtcdRotation()
				s.awaitTurn(phase, "cp-2")
				s.loseState()
				s.awaitCluster("^RotationUnfinished: .* phase " + string(phase))
				s.awaitRotated(s.signRotation(s.cluster, ""))
			}, withLiveEtcd("v1.15"))
		})
	}
}

func TestLong_EtcdRotation_PowerCycleInEachPhase(t *testing.T) {
	t.Parallel()
	for _, victim := range []string{"cp-2", "cp-3"} {
		for _, delay := range []time.Duration{0, 5 * time.Second} {
			t.Run(fmt.Sprint(victim, "/", delay), func(t *testing.T) {
				play(t, 3, 0, func(s *scenario) {
					name := s.signEtcdRotation()
					for _, phase := range rotationPhases {
						s.awaitTurn(phase, "cp-2")
						s.sleep(delay)
						s.locked(func() { m := s.machine(victim); m.PowerCycle(); m.TouchedAt = time.Now() })
					}
					s.awaitRotated(name)
				}, withLiveEtcd("v1.15"))
			})
		}
	}
}

// ICHOR_CRASH_FULL uses three control planes.
func TestEtcdRotation_AgentKilled(t *testing.T) {
	t.Parallel()
	controlPlanes := 1
	if crashmatrix.Full() {
		controlPlanes = 3
	}
	atEachPoint(t, "CA rotation, etcd", 5, func(t *testing.T, n int) (killed bool) {
		play(t, controlPlanes, 0, func(s *scenario) {
			first := s.hosts[0].process
			killAtEffect(first, n)
			s.awaitOperation(s.signEtcdRotation(), clusterstate.OperationCompleted)
			s.awaitReady()
			killed = first.isDead()
			require.True(s.t, killed || n > 10, "the crash points were not reached")
			require.GreaterOrEqual(s.t, s.fewestServing, controlPlanes-1)
		}, withLiveEtcd("v1.15"))
		return killed
	})
}
