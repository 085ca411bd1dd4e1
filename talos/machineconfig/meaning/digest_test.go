package meaning

import (
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
)

func TestDigest_IgnoresOnlyUpgrades(t *testing.T) {
	const etcd = "cluster: {etcd: {image: example.com/etcd:v9}}"
	install := func(image string) string {
		return typed("UnattendedInstallConfig", "provisioning: {diskSelector: {match: 'true'}}, installer: {image: "+image+"}")
	}
	for minor, patches := range map[int][]string{
		13: {"machine: {install: {image: a/b:v1}}", "machine: {install: {image: c/d:v2}}", "cluster: {coreDNS: {image: dns:v9}}", etcd},
		14: {install("a/b:v1"), install("c/d:v2"), typed("KubeCoreDNSConfig", "image: dns:v9"), etcd},
	} {
		before := Of(generated(t, minor, machine.TypeControlPlane, patches[0])).Digest()
		require.Regexp(t, "^[0-9a-f]{12}$", before)
		text, err := generated(t, minor, machine.TypeControlPlane, patches...).EncodeString()
		require.NoError(t, err)
		edited := func(from, to string) string {
			require.Contains(t, text, from)
			loaded, err := configloader.NewFromBytes([]byte(strings.ReplaceAll(text, from, to)))
			require.NoError(t, err)
			return Of(loaded).Digest()
		}
		require.Equal(t, before, edited(":v1.35.0", ":v1.36.1@sha256:ab"))
		require.NotEqual(t, before, edited("siderolabs/kubelet", "other/kubelet"))
		require.NotEqual(t, before, edited("cluster.local", "other.local"))
	}
	require.Empty(t, Of(nil).Digest())
}

// The state stores digests, so no update of the machinery may change one. This one was computed with v1.14.1.
func TestDigest_IsStable(t *testing.T) {
	loaded, err := configloader.NewFromBytes([]byte(`version: v1alpha1
machine: {type: controlplane, seccompProfiles: [{name: a, value: {defaultAction: LOG}}]}
cluster: {etcd: {ca: {crt: YQ==, key: Yg==}, extraArgs: {a: b}, advertisedSubnets: [10.0.0.0/8]}, proxy: {image: a}, apiServer: {image: a}}
---
{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data}
`))
	require.NoError(t, err)
	require.Equal(t, "12661d103fed", Of(loaded).Digest())
}

func BenchmarkDigest(b *testing.B) {
	provider := generated(b, 14, machine.TypeWorker)
	for b.Loop() {
		Of(provider).Digest()
	}
}
