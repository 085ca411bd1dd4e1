package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

const (
	removedGate = "cluster: {apiServer: {extraArgs: {feature-gates: UserNamespacesPodSecurityStandards=true}}}"
	removedFlag = "machine: {kubelet: {extraArgs: {pod-infra-container-image: pause}}}"
)

// acceptedAt135 starts with Kubernetes 1.35 and a patch in the first commit, which has no base that
// would make the agent refuse the patch.
func acceptedAt135(patch string) func(*scenario) {
	return func(s *scenario) {
		startingAt("v1.13.6", "v1.35.2")(s)
		if forControlPlanes(patch) {
			s.fleet.bad["clusters/prod/controlplane.yaml"] = patch
		} else {
			s.fleet.bad["clusters/prod/all.yaml"] = patch
		}
	}
}

// upgradeFrom134 sets the machines back to Kubernetes 1.34 and requests an upgrade.
func (s *scenario) upgradeFrom134() {
	s.cluster.suspendedBackup = true
	s.locked(func() {
		for _, m := range s.cluster.c.Machines {
			s.patchByHand(m, "machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.34.2'}}")
			if m.Active.Provider.Machine().Type().IsControlPlane() {
				for section, name := range map[string]string{"apiServer": "apiserver", "controllerManager": "controller-manager", "scheduler": "scheduler", "proxy": "proxy"} {
					s.patchByHand(m, fmt.Sprintf("cluster: {%s: {image: 'registry.k8s.io/kube-%s:v1.34.2'}}", section, name))
				}
			}
		}
	})
	s.bump("v1.13.6", "v1.35.3")
}

func TestUpgrade_RemovedFeaturesBlockUntilFixed(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.upgradeFrom134()
		s.awaitCluster(`^UpgradeCheckFailed: .*removes the kubelet flag --pod-infra-container-image \(cp-1, cp-2, cp-3 and 1 more\)`)
		require.Empty(s.t, s.calls("set-image"))
		s.commit("")
		s.awaitUpgraded()
	}, acceptedAt135(removedFlag))
}

func TestUpgrade_RemovedFeatureIsRefusedOrDeletedFirst(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit(removedGate)
		s.awaitReady()
		s.bump("v1.13.6", "v1.35.2")
		s.sleep(5 * time.Minute)
		require.Contains(s.t, fmt.Sprint(s.state().Revision.Refused), "UserNamespacesPodSecurityStandards")
		require.Nil(s.t, s.state().Upgrade)

		s.commit("")
		s.await("the first image", func(state *clusterstate.State) bool {
			return state.Upgrade != nil && statetest.Alone(state).Component != nil
		})
		s.locked(func() { require.False(s.t, s.machine("cp-1").Active.Has("UserNamespacesPodSecurityStandards")) })
		s.awaitUpgraded()
	}, startingAt("v1.13.6", "v1.34.2"))
}

func TestUpgrade_LateKubeletLosesRemovedFlagFirst(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.commit(removedFlag)
		s.awaitReady()
		const file = "clusters/prod/machines/w-1.yaml"
		clear(s.fleet.bad)
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "metadata: {", "metadata: {annotations: {ichor.maesh.dev/paused: later}, ", 1)
		s.bump("v1.13.6", "v1.35.2")
		s.sleep(30 * time.Minute)
		require.NotEmpty(s.t, s.calls("set-image"))

		s.commit("")
		s.await("the worker's kubelet", func(state *clusterstate.State) bool {
			return state.Upgrade != nil && statetest.Alone(state).Component != nil && statetest.Alone(state).Component.Machine == "w-1"
		})
		s.locked(func() { require.False(s.t, s.machine("w-1").Active.Has("pod-infra-container-image")) })
		s.awaitUpgraded()
	}, startingAt("v1.13.6", "v1.34.2"))
}
