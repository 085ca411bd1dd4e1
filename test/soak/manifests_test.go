package soak

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

const ipvs = "cluster: {proxy: {mode: ipvs}}"

// synced returns what the syncs have applied, and their number.
func (s *scenario) synced() (objects string, count int) {
	s.locked(func() { objects, count = fmt.Sprint(s.cluster.c.Synced), s.cluster.c.Syncs })
	return objects, count
}

// awaitSynced requires that the sync has happened by the time that the cluster is Ready.
func (s *scenario) awaitSynced(count int, pattern string) {
	s.t.Helper()
	s.awaitReady()
	objects, syncs := s.synced()
	require.Regexp(s.t, pattern, objects)
	require.Equal(s.t, count, syncs)
}

func (s *scenario) syncPolicy(policy string) {
	s.cluster.rollout = "manifests: " + policy
	s.push(s.cluster.rollout)
}

func TestManifests_SyncedOncePerEvent(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.commit("machine: {sysctls: {vm.swappiness: '1'}}")
		s.awaitSynced(0, "")
		s.commit(ipvs)
		s.awaitSynced(1, "ipvs")
		require.Empty(s.t, s.conditions())
		s.bump("v1.14.1", "v1.36.2")
		s.awaitSynced(2, "flannel:v1.14.1")
		s.bump("v1.14.2", "v1.37.0")
		s.awaitSynced(3, "(?s)flannel:v1.14.2.*kube-proxy:v1.37.0")
		s.restoreFrom(nil)
		s.awaitOperation("op-2", clusterstate.OperationCompleted)
		s.awaitSynced(4, "")
		require.Nil(s.t, s.state().Manifests)
	}, withBackups)
}

func TestManifests_PolicyAndLeftovers(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit("cluster: {inlineManifests: [{name: a, contents: 'kind: One'}]}")
		s.awaitReady()
		s.commit("cluster: {proxy: {mode: ipvs}, inlineManifests: [{name: a, contents: 'kind: Two'}]}")
		s.awaitSynced(1, `cluster:\S+\s*]`)
		require.Regexp(s.t, "^NotInEffect: the change to cluster.inlineManifests does", s.conditions())
		s.syncPolicy("all")
		s.awaitSynced(2, "99-a:kind: Two")
		require.Empty(s.t, s.conditions())

		s.commit("")
		s.awaitSynced(3, "")
		require.Regexp(s.t, "UnsyncedObjects: no longer in any manifest, and not deleted: 99-a", s.conditions())
		s.editCluster("{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/acknowledged: deleted}}")
		s.awaitSynced(3, "")
		require.Empty(s.t, s.conditions())
	})
}

func TestManifests_FollowWhatTalosRenders(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		for n, c := range []struct{ patch, synced string }{
			{"machine: {features: {kubePrism: {port: 7446}}}", "127.0.0.1:7446"},
			{"machine: {features: {kubePrism: {enabled: false}}}", "cluster:https://10.0.1.10"},
			{"machine: {network: {kubespan: {enabled: true, mtu: 1380}}}", "mtu 1380"},
		} {
			s.commit(c.patch)
			s.awaitSynced(n+1, c.synced)
			require.Empty(s.t, s.conditions())
			require.Empty(s.t, s.state().Machines["cp-1"].Deferred)
		}
		s.hosts[0].process.kill("to be replaced")
		s.cluster.live++
		s.push("another change")
		s.awaitSynced(3, "")
	}, startingAt("v1.14.1", "v1.36.2"), func(s *scenario) { s.cluster.contract = "v1.13" })
}

func TestManifests_RestoredAfterCleanup(t *testing.T) {
	t.Parallel()
	cleanUp := func(s *scenario, name string) {
		s.awaitReady()
		s.locked(func() {
			delete(s.cluster.c.Synced, name)
			s.cluster.c.Deleted = map[string]bool{name: true}
		})
	}
	t.Run("built in", func(t *testing.T) {
		play(t, 1, 0, func(s *scenario) {
			s.commit("cluster: {proxy: {disabled: true}}")
			cleanUp(s, "10-kube-proxy")
			s.commit("")
			s.awaitSynced(2, "10-kube-proxy")
			require.Empty(s.t, s.conditions())
		})
	})
	t.Run("not synced", func(t *testing.T) {
		play(t, 1, 0, func(s *scenario) {
			cleanUp(s, "99-a")
			s.commit("cluster: {inlineManifests: [{name: a, contents: 'kind: One'}]}")
			s.awaitSynced(0, "")
			require.Regexp(s.t, "^UnsyncedObjects: .*Talos does not create them again.*: 99-a", s.conditions())
		})
	})
}

func TestManifests_ChangeDuringSync(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit("machine: {features: {kubePrism: {port: 7446}}}")
		s.await("the sync", func(*clusterstate.State) bool { return s.cluster.c.Syncs > 0 })
		s.commit("machine: {features: {kubePrism: {port: 7447}}}")
		s.awaitSynced(2, ":7447")
	})
}

func TestManifests_CanaryPostponesSyncVisibly(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.locked(func() { s.machine("cp-3").Version = "v1.13.7" })
		s.commit("machine: {features: {kubePrism: {port: 7446}}}")
		s.awaitSynced(0, "")
		require.Contains(s.t, s.conditions(), "NotInEffect: a changed manifest is synced once")
	})
}

func TestManifests_FailedSync(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		for _, remedy := range []func(){func() { s.commit("") }, func() { s.syncPolicy("none") }} {
			objects, _ := s.synced()
			require.NotContains(s.t, objects, model.SettingStopsWorkload)
			s.commit("cluster: {proxy: {extraArgs: {" + model.SettingStopsWorkload + ": a}}}")
			s.awaitCluster("^ManifestSyncFailed: .*10-kube-proxy has not rolled out")
			remedy()
			s.awaitReady()
		}
		require.Contains(s.t, s.conditions(), "NotInEffect")
	})
}

func TestManifests_WaitForControlPlanesToAgree(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		for n, name := range []string{"cp-1", "cp-2", "cp-3"} {
			s.signUpgrade(s.cluster, name, "")
			s.awaitOperation(fmt.Sprint("op-", n+1), clusterstate.OperationCompleted)
			s.awaitSynced(n/2, "")
		}
	}, manualReboots)
}

// TestUpgrade_AgentKilled covers the sync after an upgrade.
func TestManifests_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "manifest sync", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 0, func(s *scenario) {
			first := s.hosts[0].process
			killAtEffect(first, n)
			s.commit("machine: {features: {kubePrism: {port: 7446}}}")
			s.awaitReady()
			objects, _ := s.synced()
			require.Contains(s.t, objects, ":7446")
			require.Empty(s.t, s.conditions())
			killed = first.isDead()
		})
		return killed
	})
}
