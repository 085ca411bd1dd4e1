package regression_test

import (
	"fmt"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/regression"
)

func load(t *testing.T, machine, cluster string) config.Provider {
	t.Helper()
	c, err := configloader.NewFromBytes(fmt.Appendf(nil, "{version: v1alpha1, machine: {%s}, cluster: {%s}}", machine, cluster))
	require.NoError(t, err)
	return c
}

func TestDNSServices(t *testing.T) {
	for kubelet, want := range map[string]string{
		"":                            "[10.96.0.10 fd00::a]",
		"clusterDNS: [169.254.20.10]": "[]",
		"clusterDNS: [169.254.20.10, 10.96.0.100]":                                           "[10.96.0.100]",
		"clusterDNS: [10.96.0.1], extraConfig: {clusterDNS: [10.96.0.2]}":                    "[10.96.0.2]",
		"extraConfig: {clusterDNS: [10.96.0.2]}, extraArgs: {cluster-dns: '10.96.0.3,nope'}": "[10.96.0.3]",
	} {
		c := load(t, "type: worker, kubelet: {"+kubelet+"}", "network: {serviceSubnets: [10.96.0.0/12, 'fd00::/112']}")
		require.Equal(t, want, fmt.Sprint(regression.DNSServices(c)), kubelet)
	}
}

func TestSchedulers(t *testing.T) {
	const profiles = "scheduler: {config: {profiles: [{schedulerName: batch}, {plugins: {}}]}}"
	require.Equal(t, []string{"default-scheduler"}, regression.Schedulers(load(t, "type: controlplane", "")))
	require.Equal(t, []string{"batch", "default-scheduler"}, regression.Schedulers(load(t, "type: controlplane", profiles)))
	require.Empty(t, regression.Schedulers(load(t, "type: controlplane, controlPlane: {scheduler: {disabled: true}}", "")))
	require.Empty(t, regression.Schedulers(load(t, "type: worker", profiles)))
}
