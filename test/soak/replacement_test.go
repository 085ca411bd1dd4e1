package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func endpointOnFirstControlPlane(s *scenario) { s.cluster.endpoint = s.machine("cp-1").IP }

func (s *scenario) approveReplacement() {
	s.locked(func() { s.want(s.cluster, "cp-2", schema.RoleControlPlane, true) })
	s.push("a replacement")
}

// moveEndpoint points the cluster's endpoint at cp-2, and keeps the issuer as the manual says.
func (s *scenario) moveEndpoint() {
	old := s.cluster.endpoint
	s.locked(func() { s.cluster.endpoint = s.machine("cp-2").IP })
	s.commit(fmt.Sprintf("cluster: {apiServer: {certSANs: [%s], extraArgs: {service-account-issuer: 'https://%[1]s:6443', api-audiences: 'https://%[1]s:6443'}}}", old))
}

// requireEndpointKept follows the removal of cp-1, and requires that no machine needs it when it leaves.
func (s *scenario) requireEndpointKept(removal string) {
	s.t.Helper()
	s.await("cp-1 to leave", func(*clusterstate.State) bool {
		return !s.machine("cp-1").Serves() && len(s.machine("cp-2").Etcd.Members) == 1
	})
	s.locked(func() {
		for _, name := range []string{"cp-2", "w-1"} {
			require.Equal(s.t, s.machine("cp-2").IP, s.machine(name).Persistent.Provider.K8sClusterConfig().ClusterEndpoint().Hostname(), name)
		}
	})
	s.awaitOperation(removal, clusterstate.OperationCompleted)
	s.awaitReady()
}

func TestReplacement_RemovalWaitsForTheEndpoint(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.approveReplacement()
		s.awaitCluster("ichor node remove cp-1")
		s.moveEndpoint()
		s.requireEndpointKept(s.signAction("remove", "cp-1", thenReboot))
	}, endpointOnFirstControlPlane)
}

func TestReplacement_PausesIfTheEndpointNeedsAReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.approveReplacement()
		s.awaitCluster("ichor node remove cp-1")
		s.cluster.reboot = 1
		s.moveEndpoint()
		removal := s.signAction("remove", "cp-1", thenReboot)
		op := s.awaitOperation(removal, clusterstate.OperationPaused)
		require.Contains(t, display.Text(op.Message), "any change that needs a reboot")

		s.cluster.reboot = 0
		s.push("only the endpoint")
		s.sleep(30 * time.Minute)
		s.control(s.cluster, op, true, "")
		s.requireEndpointKept(removal)
	}, endpointOnFirstControlPlane)
}

func TestReplacement_WithoutAnAgent(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.approveReplacement()
		start := time.Now()
		s.requireApplied(clusterstate.ResultPending, "Transitioning")
		require.Less(t, time.Since(start), 10*time.Minute, "the run waited for a signature")
		require.Contains(t, statetest.Message(s.state().Ready), "ichor node remove cp-1")

		s.moveEndpoint()
		s.requireApplied(clusterstate.ResultPending, "Transitioning")
		require.Len(t, s.having("service-account-issuer"), 2)
		s.signAction("remove", "cp-1", thenReboot)
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.locked(func() { require.Len(t, s.machine("cp-2").Etcd.Members, 1) })
	}, withoutAgent, endpointOnFirstControlPlane)
}

func TestReplacement_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "replacing the only control plane and its endpoint", 1, func(s *scenario, arm func()) {
		s.approveReplacement()
		s.awaitCluster("ichor node remove cp-1")
		arm()
		s.moveEndpoint()
		s.requireEndpointKept(s.signAction("remove", "cp-1", thenReboot))
	}, endpointOnFirstControlPlane)
}

func replacing(t *testing.T, script func(*scenario)) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.approveReplacement()
		s.awaitCluster("ichor node remove cp-1")
		script(s)
	}, endpointOnFirstControlPlane)
}

func (s *scenario) requireNotRemoved() {
	s.sleep(15 * time.Minute)
	require.Empty(s.t, s.journal("remove-member", "reset-machine"))
}

func TestReplacement_KeepsTheEndpoint(t *testing.T) {
	replacing(t, func(s *scenario) {
		require.Contains(s.t, s.blockers("ichor node remove cp-1"), "move the endpoint first")
		require.Empty(s.t, s.blockers("ichor node remove cp-1 --skip-gates"))
		s.signAction("remove", "cp-1", thenReboot)
		s.requireNotRemoved()
	})
}

func TestReplacement_EndpointCommitRefused(t *testing.T) {
	replacing(t, func(s *scenario) {
		s.cluster.endpoint = s.machine("cp-2").IP
		s.commit("cluster: {apiServer: {certSAN: [typo]}}")
		s.signAction("remove", "cp-1", thenReboot)
		s.requireNotRemoved()
	})
}

func TestReplacement_ConfigUnread(t *testing.T) {
	replacing(t, func(s *scenario) {
		s.locked(func() {
			s.machine("w-1").Misread = func(o *talos.Observation) { o.Active, o.ActiveDigest, o.Problem = nil, "", "timed out" }
		})
		s.moveEndpoint()
		s.signAction("remove", "cp-1", thenReboot)
		s.requireNotRemoved()
	})
}

func TestReplacement_WorkerOff(t *testing.T) {
	replacing(t, func(s *scenario) {
		s.power(false, "w-1")
		s.moveEndpoint()
		s.signAction("remove", "cp-1", thenReboot)
		s.requireNotRemoved()
	})
}

func TestReplacement_OldFileDeleted(t *testing.T) {
	replacing(t, func(s *scenario) {
		s.moveEndpoint()
		removal := s.signAction("remove", "cp-1", thenReboot)
		s.deleteFile("cp-1")
		s.sleep(30 * time.Minute)
		require.Equal(s.t, clusterstate.OperationCompleted, s.operationNamed(removal).Phase)
	})
}

func TestReplacement_RolloutStopped(t *testing.T) {
	replacing(t, func(s *scenario) {
		s.moveEndpoint()
		s.cluster.spoiled = model.SettingRefused
		removal := s.signAction("remove", "cp-1", thenReboot)
		s.sleep(40 * time.Minute)
		require.Equal(s.t, clusterstate.OperationPaused, s.operationNamed(removal).Phase)
	})
}

func TestReplacement_InOneApply(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.approveReplacement()
		s.moveEndpoint()
		s.signAction("remove", "cp-1", thenReboot)
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Equal(t, []string{"cp-1"}, s.calls("reset-machine"))
	}, withoutAgent, endpointOnFirstControlPlane)
}

func TestReplacement_RevertedEndpointIsNoSuccess(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.approveReplacement()
		s.awaitCluster("ichor node remove cp-1")
		s.moveEndpoint()
		s.requireEndpointKept(s.signAction("remove", "cp-1", thenReboot))
		s.locked(func() { s.cluster.endpoint = s.machine("cp-1").IP })
		s.commit("")
		s.awaitStatus("cp-2", "^RolloutStopped: .*rolled back: the cluster endpoint answered before the change")
		require.Equal(s.t, clusterstate.ResultFailure, s.read().Sync.Result)
	}, endpointOnFirstControlPlane, unreported) // The monitor does not know that this endpoint is gone.
}
