//go:build !unit

package talos_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim"
)

// An API server that never starts leaves the kubelet unable to authorize Talos, so there is no pod status.
func TestObserve_CrashLoopWithoutPodStatusAndVolumes(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.205.1", ControlPlanes: 1, TimeScale: 30})
	n := r.farm.Nodes()[0]
	volume := func(name, selector string) map[string]any {
		return map[string]any{"apiVersion": "v1alpha1", "kind": "UserVolumeConfig", "name": name,
			"provisioning": map[string]any{"diskSelector": map[string]any{"match": selector}, "maxSize": "1GiB"}}
	}
	r.configure(n, r.render(n, volume("data", "system_disk"), volume("fast", "!system_disk"),
		map[string]any{"apiVersion": "v1alpha1", "kind": "VolumeConfig", "name": "EPHEMERAL", "provisioning": map[string]any{"maxSize": "10GiB"}},
		map[string]any{"cluster": map[string]any{"apiServer": map[string]any{"extraArgs": map[string]any{"no-such-flag": "x"}}}}))
	r.seen(n, "awaits the bootstrap", func(o talos.Observation) bool { return o.Etcd.Data == fact.No && o.Etcd.Service == "Preparing" })
	require.NoError(t, r.session(n).Bootstrap(r.soon()))

	o := r.seen(n, "shows the crash loop", func(o talos.Observation) bool {
		return len(o.StaticPods) > 0 && o.StaticPods[0].Waiting == "CrashLoopBackOff" && o.Problem == ""
	})
	require.Zero(t, o.StaticPods[0].Started, "Talos has no status for the pod")
	require.Equal(t, []talos.Volume{
		{ID: "u-data", Ready: true, Mounted: true, Phase: "ready", Disk: "/dev/sda", Size: 1 << 30},
		{ID: "u-fast", Phase: "failed", Message: "no disks matched selector for volume"},
	}, o.Volumes)
}
