package soak

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func withSignedKubelets(s *scenario) {
	s.fleet.bad["clusters/prod/all.yaml"] = "machine: {kubelet: {extraArgs: {rotate-server-certificates: \"true\"}}}"
}

func (s *scenario) podsCutOff() (cutOff bool) {
	s.locked(func() { cutOff = s.cluster.c.SystemPodsCutOff() })
	return cutOff
}

// requireOnlyNewCA checks the result of a cluster's first rotation outside of its machine configs.
func (s *scenario) requireOnlyNewCA() {
	s.t.Helper()
	require.False(s.t, s.podsCutOff())
	s.locked(func() {
		require.Equal(s.t, []string{s.cluster.rotations.steps[0].To}, s.cluster.c.ClientCAs())
		for _, m := range s.cluster.c.Machines {
			require.False(s.t, m.Powered && m.LacksServingCertificate(), m.Name)
		}
	})
}

func (s *scenario) signPause(name string) {
	s.sign(s.cluster.c, fmt.Sprintf("  kind: pause\n  pause:\n    operation: %s\n    digest: %s\n", name, s.state().Rotation.Operation), true, time.Hour)
	s.push("pause")
}

// editState changes the stored state as another agent would.
func (s *scenario) editState(change func(*clusterstate.State)) {
	s.t.Helper()
	store, err := statefile.OpenCluster(s.w.store, statefile.Options{Name: "prod", Sealer: s.cluster.c.keys.Sealer, WriterID: "earlier-release"})
	require.NoError(s.t, err)
	_, err = store.Load(s.t.Context())
	require.NoError(s.t, err)
	_, err = store.TakeOver(s.t.Context())
	require.NoError(s.t, err)
	require.NoError(s.t, store.Swap(s.t.Context(), func(state *clusterstate.State) error { change(state); return nil }))
}

func TestRotation_SignedKubeletCertificates(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		play(t, controlPlanes, 1, func(s *scenario) {
			s.awaitRotated(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes))
			s.requireOnlyNewCA()
			require.Equal(s.t, controlPlanes-1, s.fewestServing)
		}, withSignedKubelets)
	}
}

func TestRotation_UnapprovedCertificateStopsAtFirstMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.locked(func() { s.cluster.c.ApproverDown = true })
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		op := s.awaitOperation(name, clusterstate.OperationPaused)
		require.Contains(s.t, display.Text(op.Failure), "the kubelet on w-1 has no serving certificate")
		require.False(s.t, s.podsCutOff())
		s.locked(func() {
			require.False(s.t, s.machine("w-2").LacksServingCertificate())
			s.cluster.c.ApproverDown = false
		})
		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
		s.requireOnlyNewCA()
	}, withSignedKubelets)
}

func TestRotation_SignedPauseWaitsForPods(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationIssue, "cp-1")
		s.sleep(10 * time.Second)
		s.signPause(name)
		op := s.awaitOperation(name, clusterstate.OperationPaused)
		require.False(s.t, s.podsCutOff())
		require.Equal(s.t, clusterstate.RotationDrop, s.state().Rotation.Phase)
		s.control(s.cluster, op, true, "")
		s.awaitRotated(name)
	})
}

func TestRotation_FailedMachineDoesNotCutOffPods(t *testing.T) {
	t.Parallel()
	for _, victim := range []string{"cp-1", "cp-2", "cp-3", "w-1"} {
		t.Run(victim, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
				s.awaitTurn(clusterstate.RotationIssue, "cp-2")
				s.locked(func() { m := s.machine(victim); m.PowerOff(); m.TouchedAt = time.Now() })
				s.sleep(40 * time.Minute)
				require.False(s.t, s.podsCutOff(), statetest.Message(s.state().Ready))
				s.powerOn(victim)
				// A machine that had switched stops the rotation only in drop.
				if op := s.state().Operations[0]; victim == "cp-1" || victim == "w-1" {
					require.Equal(s.t, clusterstate.OperationPaused, op.Phase)
					s.control(s.cluster, op, true, "")
				}
				s.awaitRotated(name)
				s.requireOnlyNewCA()
			}, withSignedKubelets)
		})
	}
}

func TestRotation_RemovalWhileSwitching(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationIssue, "cp-2")
		s.locked(func() { m := s.machine("cp-3"); m.PowerOff(); m.Persistent, m.TouchedAt = nil, time.Now() })
		s.awaitCluster("cp-3 has not finished switching .* the system pods were restarted.* continues by itself")
		removal := s.sign(s.cluster.c, nodeBody(s.machine("cp-3"), schema.ActionRemove, "    confirm: cp-3\n    gone: true\n"), true, time.Hour)
		s.push("cp-3 is gone")
		s.awaitOperation(removal, clusterstate.OperationCompleted)
		s.awaitOperation(name, clusterstate.OperationCompleted)
		s.requireOnlyNewCA()
	}, withSignedKubelets)
}

func TestRotation_RefusedSwitchIsRetried(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationIssue, "cp-1")
		s.locked(func() {
			s.machine("cp-2").Inject(model.Fault{Method: "ApplyConfiguration", Kind: model.Fail, Code: codes.InvalidArgument, Text: "disk full", Times: 3})
		})
		s.awaitCluster("cp-2 has not finished switching .*disk full.* the system pods are cut off")
		s.awaitRotated(name)
		s.requireOnlyNewCA()
	})
}

func TestRotation_StuckRestartIsRetried(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.RolloutStuck = "kube-proxy" })
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitCluster("cut off from the API: kube-proxy has not rolled out")
		s.sleep(time.Hour)
		require.Nil(s.t, s.state().Lock, "repairs can run")
		s.locked(func() { s.cluster.c.RolloutStuck = "" })
		s.awaitRotated(name)
	})
}

// A phase of a large cluster outlasts the limit for sending one call.
func TestRotation_LongPhaseDoesNotPause(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.locked(func() {
			for _, m := range s.cluster.c.Machines[1:] {
				m.Delays[model.DelayHeartbeat] = 8 * time.Minute
			}
		})
		name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationIssue, "cp-1")
		s.awaitRotated(name)
	})
}

// A stored rotation may be paused in issue, after the API server has switched.
func TestRotation_PausedInIssueByEarlierRelease(t *testing.T) {
	t.Parallel()
	for _, controlPlanes := range []int{1, 3} {
		play(t, controlPlanes, 1, func(s *scenario) {
			name := s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
			s.awaitTurn(clusterstate.RotationIssue, "cp-1")
			s.sleep(20 * time.Second)
			s.hosts[0].process.kill("for an upgrade")
			s.editState(func(state *clusterstate.State) {
				op := state.Operations[0]
				op.Phase, op.Pause, state.Lock = clusterstate.OperationPaused, 1, nil
				op.Failure = diag.New("cp-1 has not finished switching to the new Kubernetes CA within 10m")
			})
			s.awaitCluster("^OperationPaused: .*system pods may be cut off")
			s.sleep(10 * time.Minute)
			require.Equal(s.t, controlPlanes > 1, s.podsCutOff(), "pods restart once every API server has switched")
			s.control(s.cluster, s.state().Operations[0], true, "")
			s.awaitRotated(name)
			s.requireOnlyNewCA()
		}, withSignedKubelets)
	}
}

func TestRotation_LostStateInLastTurn(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.signRotation(s.cluster, secretbundle.AuthorityKubernetes)
		s.awaitTurn(clusterstate.RotationDrop, "cp-1")
		s.sleep(10 * time.Second)
		s.loseState()
		s.awaitCluster("^Ready: .*--finish")
		s.sleep(2 * time.Minute)
		s.requireOnlyNewCA()
	})
}

func TestRotation_RestoreBringsBackNoOldCA(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitRotated(s.signRotation(s.cluster, secretbundle.AuthorityKubernetes))
		_, snapshots := s.listed(s.cluster.c)
		earlier := slices.IndexFunc(snapshots, func(one backup.Snapshot) bool { return one.CAs.Kubernetes == s.cluster.rotations.steps[0].From })
		// The newest snapshot stands for one from the middle of the rotation.
		for n, snapshot := range []int{earlier, 0} {
			require.True(s.t, s.restore(s.cluster, snapshot, ""))
			s.awaitOperation(fmt.Sprint("op-", n+2), clusterstate.OperationCompleted)
			s.requireOnlyNewCA()
			s.awaitReady()
		}
	}, withBackups, withSignedKubelets, func(s *scenario) { s.cluster.keepLast = 20 })
}
