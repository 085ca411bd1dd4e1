package soak

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
)

const (
	manifestFile = "clusters/prod/cni.yaml"
	cniObjects   = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: cni, namespace: net}}
---
{apiVersion: example.com/v1, kind: Pool, metadata: {name: main}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: net}}
`
	withKubeProxy    = "  network: {cni: none}\n"
	withoutKubeProxy = "  network: {cni: none, kubeProxy: false}\n"
)

var allCreated = []string{"Namespace net", "DaemonSet cni", "Pool main"}

// withInitialManifests declares a CNI without which no Node is Ready.
func withInitialManifests(s *scenario) {
	s.cluster.spec = withoutKubeProxy + "  initialManifests: [{file: cni.yaml}]\n"
	s.fleet.bad[manifestFile] = cniObjects
	s.cluster.c.Addons.CNI = "DaemonSet cni"
}

func startingWith(spec string) func(*scenario) { return func(s *scenario) { s.cluster.spec = spec } }

func beforeReady(s *scenario) { s.unready = true }

func (s *scenario) addons() (a model.Addons) {
	s.locked(func() { a = s.cluster.c.Addons })
	return a
}

func (s *scenario) setSpec(spec string) {
	s.cluster.spec = spec
	s.push(spec)
}

// killAround kills the process at the nth point before or after a state write or a mutating call.
func killAround(p *process, n int, killed *bool) {
	effect := regexp.MustCompile(`^(before|after) (put prod/state.json|Apply|Bootstrap|CreateObject|DeleteKubeProxy)`)
	var count func(string)
	count = func(point string) {
		if effect.MatchString(point) {
			if n--; n == 0 {
				*killed = true
				p.kill(point)
				return
			}
		}
		p.after(1, count)
	}
	p.after(1, count)
}

// killEverywhere repeats a scenario until the agent outlives it.
func killEverywhere(t *testing.T, procedure string, run func(t *testing.T, kill func(*scenario))) {
	atEachPoint(t, procedure, 3, func(t *testing.T, n int) (killed bool) {
		run(t, func(s *scenario) { killAround(s.hosts[0].process, n, &killed) })
		require.True(t, killed || n >= 15, "too few crash points")
		return killed
	})
}

func TestInitialManifests_AgentKilled(t *testing.T) {
	t.Parallel()
	killEverywhere(t, "initial manifests", func(t *testing.T, kill func(*scenario)) {
		play(t, 1, 0, func(s *scenario) {
			s.await("the first config", func(state *clusterstate.State) bool { return state.Origin != "" })
			kill(s)
			s.awaitReady()
			require.Equal(s.t, allCreated, s.addons().Created)
			require.Nil(s.t, s.state().InitialManifests)
			require.Zero(s.t, s.addons().DeleteCalls)
		}, withInitialManifests, beforeReady)
	})
}

func TestInitialManifests_RejectedThenCorrected(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.awaitCluster(`^InitialManifestFailed: clusters/prod/cni.yaml:7: the API rejected ConfigMap extra: soakRejected`)
		require.Equal(s.t, allCreated, s.addons().Created, "the other objects do not wait")
		outcome, _ := s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultFailure, outcome.Result)

		s.fleet.bad[manifestFile] = cniObjects + "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: extra}}\n"
		s.push("the correction")
		outcome, _ = s.settled(s.w.git.Tip())
		require.Equal(s.t, clusterstate.ResultSuccess, outcome.Result)
		require.Equal(s.t, append(allCreated, "ConfigMap extra"), s.addons().Created)
	}, withInitialManifests, beforeReady, func(s *scenario) {
		s.fleet.bad[manifestFile] += "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: extra}, " + model.FieldRejected + ": 1}\n"
	})
}

func TestInitialManifests_AddedAfterBootstrap(t *testing.T) {
	t.Parallel()
	for name, byHand := range map[string]bool{"still no CNI": false, "CNI installed by hand": true} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.awaitCluster("^WaitingForCNI: .*'ichor manifests add cni --cluster prod'")
				want := allCreated
				if byHand {
					s.locked(func() { s.cluster.c.Addons.CNI = "" })
					s.awaitReady()
					want = nil
				}
				s.fleet.bad[manifestFile] = cniObjects
				s.setSpec(withoutKubeProxy + "  initialManifests: [{file: cni.yaml}]\n")
				s.awaitReady()
				require.Equal(s.t, want, s.addons().Created)
			}, startingWith(withoutKubeProxy), beforeReady, func(s *scenario) { s.cluster.c.Addons.CNI = "DaemonSet cni" })
		})
	}
}

func TestInitialManifests_WaitForTheirKind(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitCluster(`^ApplyingInitialManifests: waiting to create clusters/prod/cni.yaml:3: Pool main`)
		began := time.Now()
		s.awaitCluster(`^InitialManifestFailed: .*does not serve`)
		require.Greater(s.t, time.Since(began), 9*time.Minute)
		s.locked(func() { s.cluster.c.Addons.Unserved = "" })
		s.awaitReady()
		require.Equal(s.t, allCreated, s.addons().Created)
	}, withInitialManifests, beforeReady, func(s *scenario) { s.cluster.c.Addons.Unserved = "Pool" })
}

func TestInitialManifests_OnlyAfterOwnBootstrap(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*scenario){
		"lost state": func(s *scenario) { s.loseState() },
		"restore": func(s *scenario) {
			s.restoreFrom(nil)
			s.awaitOperation("op-2", clusterstate.OperationCompleted)
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 0, func(s *scenario) {
				s.awaitCluster("^InitialManifestFailed")
				event(s)
				s.locked(func() { s.cluster.c.Addons = model.Addons{} })
				s.awaitReady()
				require.Empty(s.t, s.addons().Created)
			}, withBackups, withInitialManifests, beforeReady, func(s *scenario) { s.cluster.c.Addons.Unserved = "Pool" })
		})
	}
	t.Run("later edit", func(t *testing.T) {
		play(t, 1, 0, func(s *scenario) {
			s.locked(func() { s.cluster.c.Addons = model.Addons{} })
			s.fleet.bad[manifestFile] += "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: extra}}\n"
			s.push("another object")
			s.restartAgent()
			s.awaitReady()
			require.Empty(s.t, s.addons().Created)
		}, withInitialManifests)
	})
}

func TestKubeProxy_RemovedAndRestored(t *testing.T) {
	t.Parallel()
	for contract, version := range map[string]string{"v1.13": "v1.13.6", "v1.14": "v1.14.1"} {
		t.Run(contract, func(t *testing.T) {
			play(t, 3, 1, func(s *scenario) {
				s.locked(func() { s.cluster.c.Addons.KubeProxy.Needed = "Cilium has no ready pod on w-1" })
				s.setSpec(withoutKubeProxy)
				s.awaitCluster("^KubeProxyNeeded: .*no ready pod on w-1")
				s.sleep(30 * time.Minute)
				require.Empty(s.t, s.calls("config-try"))
				require.Equal(s.t, clusterstate.ResultPending, s.read().OutcomeOf(s.w.git.Tip()).Result)

				s.locked(func() { s.cluster.c.Addons.KubeProxy.Needed = "" })
				s.requireSuccess() // For one pass after the deletion, the cluster is Ready with NotInEffect.
				s.awaitSynced(1, "")
				require.Equal(s.t, model.Addons{Deletions: 1, DeleteCalls: 1}, s.addons())
				require.Equal(s.t, []string{"cp-1", "cp-2", "cp-3"}, s.calls("config-try"))
				require.Regexp(s.t, "^KubeProxyRules: [^\n]*\n$", s.conditions())
				s.awaitOperation(s.signAction("reboot", "cp-1", ""), clusterstate.OperationCompleted)
				require.Empty(s.t, s.conditions())
				require.NotEmpty(s.t, readout.All(s.state().Machines["w-1"].Conditions))

				s.setSpec(withKubeProxy)
				s.awaitSynced(2, "10-kube-proxy")
				require.Empty(s.t, s.conditions())
				require.Empty(s.t, readout.All(s.state().Machines["w-1"].Conditions))
			}, startingAt(version, "v1.36.2"), startingWith(withKubeProxy), func(s *scenario) {
				s.cluster.contract = contract
				for _, m := range s.cluster.c.Machines {
					m.Version = version
				}
				s.fleet.bad["clusters/prod/controlplane.yaml"] = "machine: {sysctls: {vm.swappiness: '1'}}"
			})
		})
	}
}

func TestKubeProxy_ReplacementFailsDuringRollout(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.setSpec(withoutKubeProxy)
		s.awaitStatus("cp-3", "^RollingOut")
		s.locked(func() { s.cluster.c.Addons.KubeProxy.Needed = "Cilium has no ready pod on cp-1" })
		s.sleep(30 * time.Minute)
		s.awaitCluster("^KubeProxyNeeded")
		s.setSpec(withKubeProxy)
		s.awaitReady()
		require.Zero(s.t, s.addons().DeleteCalls)
		require.Nil(s.t, s.state().KubeProxy)
	}, startingWith(withKubeProxy))
}

func TestKubeProxy_DeletionFails(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() { s.cluster.c.Addons.DeleteFails = true })
		s.setSpec(withoutKubeProxy)
		s.awaitCluster("^KubeProxyNotRemoved: .*after 3 attempts")
		s.locked(func() { s.cluster.c.Addons.KubeProxy.UID, s.cluster.c.Addons.DeleteFails = "another", false })
		s.awaitCluster("^KubeProxyNotRemoved: .*created again")
		s.locked(func() { s.cluster.c.Addons.KubeProxy.UID = "" })
		s.awaitReady()
		require.Equal(s.t, 3, s.addons().DeleteCalls)
	}, startingWith(withKubeProxy))
}

func TestKubeProxy_AgentKilled(t *testing.T) {
	t.Parallel()
	killEverywhere(t, "removing kube-proxy", func(t *testing.T, kill func(*scenario)) {
		play(t, 1, 0, func(s *scenario) {
			kill(s)
			s.setSpec(withoutKubeProxy)
			s.awaitReady()
			require.Equal(s.t, model.Addons{Deletions: 1, DeleteCalls: 1}, s.addons())
			require.Nil(s.t, s.state().KubeProxy)
		}, startingWith(withKubeProxy))
	})
}
