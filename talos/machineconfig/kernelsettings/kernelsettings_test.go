package kernelsettings_test

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/kernelsettings"
)

func TestOf(t *testing.T) {
	config, err := configloader.NewFromBytes([]byte(`version: v1alpha1
machine:
  type: worker
  sysctls:
    vm.swappiness: "1"
    net.ipv4.conf.all.rp_filter: "0"
    net.ipv4.neigh.default.gc_thresh1: "4096"
    net.ipv4.conf.cilium_host.rp_filter: "0"
    net/ipv6/conf/eth0.5/disable_ipv6: "1"
  sysfs: {kernel.mm.ksm.run: "1"}
  kernel: {modules: [{name: nvme-tcp}]}
`))
	require.NoError(t, err)
	require.Equal(t, map[string]string{
		"sysctl vm.swappiness":                     "1",
		"sysctl net.ipv4.conf.all.rp_filter":       "0",
		"sysctl net.ipv4.neigh.default.gc_thresh1": "4096",
		"sysfs kernel.mm.ksm.run":                  "1",
		"module nvme_tcp":                          "",
	}, kernelsettings.Of(config))
	require.Empty(t, kernelsettings.Of(nil))
}

func TestStatusesHaveTheNamesOfTheirSettings(t *testing.T) {
	require.Equal(t, "sysctl vm.swappiness", kernelsettings.OfParam("proc.sys.vm.swappiness"))
	require.Equal(t, "sysfs kernel.mm.ksm.run", kernelsettings.OfParam("sys.kernel.mm.ksm.run"))
	require.True(t, kernelsettings.IsModule(kernelsettings.OfModule("drbd")))
	require.False(t, kernelsettings.IsModule(kernelsettings.OfParam("sys.module.zfs.parameters.zfs_arc_max")))
}
