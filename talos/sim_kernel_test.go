//go:build !unit

package talos_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim"
)

func TestObserve_KernelSettings(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.205.241", ControlPlanes: 1, TimeScale: 30})
	n := r.farm.Nodes()[0]
	r.configure(n, r.render(n, map[string]any{"machine": map[string]any{
		"sysctls": map[string]any{"vm.swappiness": "1", "vm.max_map_cuont": "1", "net.ipv4.conf.cilium_host.rp_filter": "0"},
		"sysfs":   map[string]any{"kernel.mm.ksm.run": "1"},
		"kernel":  map[string]any{"modules": []any{map[string]any{"name": "nvme-tcp"}, map[string]any{"name": "overlay"}}},
	}}))
	o := r.seen(n, "shows its settings", func(o talos.Observation) bool { return o.Kernel["module nvme_tcp"] == fact.Yes })
	require.Equal(t, map[string]fact.Fact{
		"sysctl vm.swappiness": fact.Yes, "sysctl vm.max_map_cuont": fact.No, "sysfs kernel.mm.ksm.run": fact.Yes,
		"module nvme_tcp": fact.Yes, "module overlay": fact.Unknown,
	}, o.Kernel)

	values, err := r.session(n).KernelValues(r.soon(), []string{"sysctl vm.swappiness", "sysctl vm.max_map_cuont", "sysfs kernel.mm.ksm.run"})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"sysctl vm.swappiness": "1\n", "sysfs kernel.mm.ksm.run": "1\n"}, values)
}
