package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

func withLinks(patch string) func(*scenario) {
	return func(s *scenario) {
		s.unready, s.unreported = true, true
		for _, m := range s.cluster.c.Machines {
			m.Links = []string{"ens18"}
		}
		s.fleet.bad["clusters/prod/controlplane.yaml"] = patch
	}
}

func TestLinks_FirstConfigIsWithheld(t *testing.T) {
	t.Parallel()
	for cause, patch := range map[string]string{
		"the config gives cp-1 no address": "{apiVersion: v1alpha1, kind: LinkConfig, name: ens18, mtu: 9000}",
		"the config takes the address":     "{apiVersion: v1alpha1, kind: VLANConfig, name: v5, vlanID: 5, parent: ens18, addresses: [{address: 10.5.0.11/24}]}",
		"cp-1 has no link enp1s0":          fleettest.VIPPatch("10.0.1.10", "enp1s0"),
	} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 0, func(s *scenario) {
				s.awaitStatus("cp-1", `^LinkRefused: .*`+cause+`.*it has ens18 \(10\.0\.1\.\d+/24\)`)
				s.sleep(time.Hour)
				require.Empty(t, s.calls("first-config"))
				s.commit("")
				s.requireSuccess() // The approval was not used.
			}, withLinks(patch))
		})
	}
}

func TestLinks_AnnotationSendsItAnyway(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitStatus("cp-1", "^LinkRefused: .*'ichor.maesh.dev/allow-change: missing-link'")
		const file = "clusters/prod/cluster.yaml"
		s.fleet.bad[file] = strings.Replace(s.fleet.files()[file], "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/allow-change: missing-link}}", 1)
		s.push("the annotation")
		s.await("the stranded machine", func(*clusterstate.State) bool { return s.machine("cp-1").LockedOut() })
	}, withLinks("{apiVersion: v1alpha1, kind: LinkConfig, name: ens18, mtu: 9000}"))
}

func TestKernel_FailedSettingStopsAtOneMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commit(sysctl(model.MisspelledSysctl))
		s.awaitStatus("cp-1", "^RolloutStopped: .*rolled back: sysctl vm.max_map_cuont is not in effect")
		require.Empty(t, s.having(model.MisspelledSysctl))

		s.commit("")
		s.bump("v1.14.1", "v1.36.2")
		s.requireSuccess()
		s.commit("machine: {kernel: {modules: [{name: " + model.MisspelledModule + "}]}}")
		s.awaitStatus("cp-1", "^RolloutStopped: .*module drdb is not loaded")
		s.commit("")
		s.requireSuccess()
		require.Nil(t, s.state().Machines["cp-1"].Kernel)
	}, unreported)
}

func TestKernel_EarlierFailureStopsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		require.Equal(t, "Healthy KernelSettingFailed", s.problems())
		s.changeAtBoot(s.cluster)
		s.requireSuccess()
		s.bump("v1.13.7", "v1.36.2")
		s.requireSuccess()
	}, func(s *scenario) { s.fleet.bad["clusters/prod/controlplane.yaml"] = sysctl(model.MisspelledSysctl) })
}

func TestKernel_UpgradeThatLosesASetting(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.commit(sysctl(model.RemovedSysctl))
		s.requireSuccess()
		s.bump("v1.14.1", "v1.36.2")
		s.awaitCluster("^UpgradeStopped: .*sysctl vm.block_dump is not in effect")
		require.Len(t, s.calls("install"), 1)
		s.commit("")
		s.await("the rest of the upgrade", func(state *clusterstate.State) bool { return readout.Of(state.Ready).Status && state.Upgrade == nil })
		require.Len(t, s.calls("install"), 3)
	}, unreported)
}
