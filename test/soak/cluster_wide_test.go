package soak

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// allowChange sets the cluster's annotation in the next commit.
func (s *scenario) allowChange(name string) {
	const file = "clusters/prod/cluster.yaml"
	s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/allow-change: "+name+"}}", 1)
}

// controlPlanesUsing counts the control planes whose config has an endpoint.
func (s *scenario) controlPlanesUsing(host string) int {
	return strings.Count(s.each(func(m *model.Machine) string {
		return fmt.Sprint(m.ControlPlane() && m.Active.Provider.K8sClusterConfig().ClusterEndpoint().Hostname() == host)
	}), "true")
}

func TestEndpoint_ThatInvalidatesTokensIsRefused(t *testing.T) {
	t.Parallel()
	for name, wayOut := range map[string]func(s *scenario, old string){
		"the patch": func(s *scenario, old string) {
			s.commit(fmt.Sprintf("cluster: {apiServer: {extraArgs: {service-account-issuer: '%s', api-audiences: '%[1]s'}}}", old))
		},
		"the annotation": func(s *scenario, _ string) {
			s.allowChange("service-account-issuer")
			s.push("allowed")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 3, 1, func(s *scenario) {
				old := "https://" + s.cluster.endpoint + ":6443"
				s.cluster.endpoint = s.machine("cp-2").IP
				s.push("another endpoint")
				s.awaitStatus("cp-1", "^ChangeRefused: .*tokens of running pods")
				s.sleep(30 * time.Minute)
				require.Empty(s.t, s.calls("config-try"))

				wayOut(s, old)
				s.awaitReady()
				require.Equal(s.t, 3, s.controlPlanesUsing(s.cluster.endpoint))
			}, unreported, endpointOnFirstControlPlane)
		})
	}
}

func TestEndpoint_AllowedChangeCanBeRevertedHalfway(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		old := s.cluster.endpoint
		s.cluster.endpoint = s.machine("cp-2").IP
		s.allowChange("service-account-issuer")
		s.push("another endpoint")
		require.True(s.t, s.until(10*time.Minute, func() bool { return len(s.calls("config-confirm")) == 1 }))

		clear(s.fleet.bad)
		s.cluster.endpoint = old
		s.push("the revert")
		s.awaitReady()
		require.Equal(s.t, 3, s.controlPlanesUsing(old))
	}, unreported, endpointOnFirstControlPlane)
}

func TestFlannel_IsNotInstalledBesideAnotherCNI(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.cluster.spec = ""
		s.push("Flannel")
		s.awaitStatus("cp-1", "^ChangeRefused: .*allow-change: second-cni")
		s.allowChange("second-cni")
		s.push("allowed")
		s.awaitReady()
	}, unreported, func(s *scenario) { s.cluster.spec = withKubeProxy })
}

func TestWindows_ImplyTheirPolicy(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		const file = "clusters/prod/cluster.yaml"
		opens := time.Now().Add(3 * time.Hour).UTC()
		s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
		window := fmt.Sprintf("windows: [{schedule: '%d %d * * *', duration: 1h}]", opens.Minute(), opens.Hour())
		s.fleet.bad[file] = regexp.MustCompile(`rollout: .*`).ReplaceAllString(s.fleet.files()[file], "rollout: {"+window+"}")
		s.push("an upgrade")
		s.sleep(2 * time.Hour)
		require.Empty(s.t, s.calls("reboot"))
		s.sleep(2 * time.Hour)
		require.Equal(s.t, []string{"cp-1"}, s.calls("reboot"))
	}, unreported)
}

const newIssuer = "cluster: {apiServer: {extraArgs: {service-account-issuer: 'https://new.example'}}}"

func TestIssuer_RevertNeedsTheAnnotationOnlyAfterASuccess(t *testing.T) {
	t.Parallel()
	for after, want := range map[time.Duration]clusterstate.Result{0: clusterstate.ResultSuccess, 30 * time.Minute: clusterstate.ResultFailure} {
		t.Run(after.String(), func(t *testing.T) {
			t.Parallel()
			play(t, 1, 1, func(s *scenario) {
				const machine = "clusters/prod/machines/cp-1.yaml"
				deferred := s.fleet.files()[machine] + "  install: {diskSelector: {size: '>= 10GB'}}\n"
				s.fleet.bad[machine] = deferred
				s.push("an unrelated change that Talos does not act on")
				s.requireResult(clusterstate.ResultSuccess)
				s.sleep(time.Hour)

				s.allowChange("service-account-issuer")
				s.fleet.bad["clusters/prod/controlplane.yaml"] = newIssuer
				s.push("another issuer")
				require.True(s.t, s.until(10*time.Minute, func() bool { return len(s.calls("config-try")) == 2 }))
				s.sleep(after)
				clear(s.fleet.bad)
				s.fleet.bad[machine] = deferred
				s.push("the revert")
				s.requireResult(want)
			}, unreported)
		})
	}
}

func TestIssuer_RefusalHidesAnEncryptedValue(t *testing.T) {
	t.Parallel()
	const issuer = "https://id.acme.example"
	play(t, 1, 0, func(s *scenario) {
		s.encryptPatches()
		delete(s.fleet.bad, "clusters/prod/0.age")
		require.NotContains(s.t, s.planInEachFormat(), issuer)
		s.push("remove the patch")
		s.sleep(5 * time.Minute)
		s.forgetValues()
		s.restartAgent()
		s.sleep(10 * time.Minute)
		s.awaitStatus("cp-1", "^ChangeRefused")
		require.NotContains(s.t, fmt.Sprint(s.outputs()), issuer)
	}, unreported, func(s *scenario) {
		s.encryptPatches("cluster: {apiServer: {extraArgs: {service-account-issuer: '" + issuer + "'}}}")
	})
}

func TestRefusedChange_ReachesNoNewMachine(t *testing.T) {
	t.Parallel()
	for role, patch := range map[schema.Role]string{schema.RoleControlPlane: newIssuer, schema.RoleWorker: "cluster: {network: {dnsDomain: new.example}}"} {
		t.Run(string(role), func(t *testing.T) {
			t.Parallel()
			play(t, 3, 0, func(s *scenario) {
				s.commitFile("all.yaml", patch)
				s.awaitStatus("cp-1", "^ChangeRefused")
				s.locked(func() { s.want(s.cluster, "new", role, true) })
				s.push("another machine")
				s.sleep(30 * time.Minute)
				s.awaitStatus("new", "^ChangeRefused: the first config")
				require.False(s.t, s.machine("new").Configured())

				s.commit("machine: {}")
				s.sleep(30 * time.Minute)
				require.True(s.t, s.machine("new").Configured())
			}, unreported)
		})
	}
}

func TestFlannel_ThatWasNeverRemovedCanReturn(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.setSpec(withKubeProxy)
		s.sleep(20 * time.Minute)
		s.setSpec("")
		s.awaitReady()
	}, unreported)
}

func TestNetworks_InAControlPlanePatchStopNoWorker(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.want(s.cluster, "w-2", schema.RoleWorker, true) })
		s.push("a worker")
		s.awaitStatus("w-2", "^Ready")
	}, unreported, func(s *scenario) {
		s.fleet.bad["clusters/prod/controlplane.yaml"] = "cluster: {network: {podSubnets: [10.200.0.0/16]}}"
	})
}

func TestRefusedChange_ReachesNoReplacementAfterEtcdIsLost(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(newIssuer)
		s.awaitStatus("cp-1", "^ChangeRefused")
		s.eraseEtcd("cp-1", "cp-2")
		s.resetToMaintenance(s.machine("cp-3"))
		s.approveNow(s.machine("cp-3"))
		s.sleep(20 * time.Minute)
		require.False(s.t, s.machine("cp-3").Configured())
		s.awaitStatus("cp-3", "^ChangeRefused")
	}, unreported)
}

func TestEndpoint_RevertOfAFinishedChangeReachesNoMachine(t *testing.T) {
	t.Parallel()
	for driver, setup := range drivers {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.requireResult(clusterstate.ResultSuccess)
				old := s.cluster.endpoint
				s.cluster.endpoint = "10.0.1.99"
				s.allowChange("service-account-issuer")
				s.push("another endpoint")
				s.requireResult(clusterstate.ResultSuccess)
				s.sleep(time.Hour)

				clear(s.fleet.bad)
				s.cluster.endpoint = old
				s.push("the revert")
				require.Equal(s.t, "ChangeRefused", s.requireResult(clusterstate.ResultFailure).Sync.Reason)
				s.sleep(10 * time.Minute)
				require.Len(s.t, s.calls("config-try"), 3)
			}, setup, unreported)
		})
	}
}
