package render

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/markers"
)

func TestDiff_HidesAnUnknownValueInEveryField(t *testing.T) {
	const marker = "m4rk3r7f3a9c1e5b"
	empty, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {type: worker}\n"))
	require.NoError(t, err)
	marked := 0
	for _, field := range markers.Fields() {
		patches := field.Patches(marker)
		if len(patches) == 0 {
			continue // It takes only addresses, sizes or the like.
		}
		active, err := configloader.NewFromBytes([]byte(patches[0]))
		require.NoError(t, err)
		diff, err := Diff(active, &Rendered{Config: empty})
		require.NoError(t, err, field)
		assert.False(t, markers.In(diff, marker), "%s:\n%s", field, diff)
		marked++
	}
	t.Logf("%d fields take a marker", marked)
	require.Greater(t, marked, 300)
}

func TestDiff_ShowsWhatIsPublic(t *testing.T) {
	withPatch := func(machine map[string]any) *Rendered {
		cluster := testCluster()
		if machine != nil {
			cluster.Spec.Patches.All = inline(map[string]any{"machine": machine})
		}
		return renderMachine(t, cluster, testMachine("cp-1"), Options{})
	}
	flag := func(value string) map[string]any {
		return map[string]any{"kubelet": map[string]any{"extraArgs": map[string]any{"provider-id": value}}}
	}
	before, wanted := withPatch(flag("first-value")), withPatch(flag("second-value"))

	diff, err := Diff(before.Config, wanted)
	require.NoError(t, err)
	require.Regexp(t, `(?m)^- +provider-id: \(hidden \d+\)\n\+ +provider-id: second-value$`, diff)
	unknown, err := UnknownValues(before.Config, wanted)
	require.NoError(t, err)
	require.Equal(t, []string{"first-value"}, unknown)

	diff, err = DiffSince(before.Config, wanted, before)
	require.NoError(t, err)
	require.Contains(t, diff, "provider-id: first-value", "a plain file had it")

	diff, err = DiffShowingUnknown(before.Config, wanted, nil)
	require.NoError(t, err)
	require.Contains(t, diff, "provider-id: first-value")

	diff, err = Diff(withPatch(nil).Config, withPatch(map[string]any{"features": map[string]any{"kubePrism": map[string]any{"port": 7446}}}))
	require.NoError(t, err)
	require.Contains(t, diff, "port: 7445", "it is a default of Talos")
}

func TestUnknownValues_HasTheSecretsOfARemovedPatch(t *testing.T) {
	wanted := renderMachine(t, testCluster(), testMachine("cp-1"), Options{})
	active := patchedBy(t, wanted.Config, "{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, environment: [TS_AUTHKEY=key-canary]}\n---\n"+
		"{apiVersion: v1alpha1, kind: RegistryAuthConfig, name: b, username: c, password: password-canary}")
	unknown, err := UnknownValues(active, wanted)
	require.NoError(t, err)
	require.Subset(t, unknown, []string{"key-canary", "password-canary"})
}
