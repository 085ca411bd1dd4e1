package render

import (
	"fmt"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"
)

func TestDiff_HidesWhatLogsHide(t *testing.T) {
	base, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {type: worker}\ncluster: {clusterName: prod}\n"))
	require.NoError(t, err)
	for name, patch := range map[string]string{
		"kernel argument": `machine: {install: {extraKernelArgs: ["siderolink.api=https://omni.example.com?jointoken=%s&tunnel=true"]}}`,
		"URL parameter":   `cluster: {extraManifests: ["https://git.example.com/a.yaml?private_token=%s"]}`,
		"upper case":      `machine: {kubelet: {extraArgs: {a: "user=b PASSWORD=%s"}}}`,
		"map key":         `machine: {kubelet: {extraArgs: {"secret=%s": a}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			active := patchedBy(t, base, fmt.Sprintf(patch, "CANARY-1"))
			wanted := &Rendered{Config: patchedBy(t, base, fmt.Sprintf(patch, "CANARY-2"))}
			diff, err := Diff(active, wanted)
			require.NoError(t, err)
			require.NotContains(t, diff, "CANARY")
			require.Regexp(t, `(?m)^-.*\(hidden 2\)`, diff, "the change stays visible")
			require.Regexp(t, `(?m)^\+.*=\(hidden 1\)`, diff)

			shown, err := wanted.Redacted()
			require.NoError(t, err)
			require.NotContains(t, shown, "CANARY")
			diff, err = Diff(wanted.Config, wanted)
			require.NoError(t, err)
			require.Empty(t, diff)
		})
	}
}

func TestDiff_HidesSecretVariablesAndRemovedLogTags(t *testing.T) {
	base, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {type: worker}\ncluster: {clusterName: prod}\n"))
	require.NoError(t, err)
	active := patchedBy(t, base, `machine: {logging: {destinations: [{endpoint: "tcp://a:1", format: json_lines, extraTags: {key: CANARY-1}}]}}`)
	wanted := patchedBy(t, base, "machine: {env: {API_KEY: CANARY-2}}\n---\n"+
		"{apiVersion: v1alpha1, kind: ExtensionServiceConfig, name: a, environment: [TS_AUTHKEY=CANARY-3, LEVEL=information]}")
	diff, err := Diff(active, &Rendered{Config: wanted})
	require.NoError(t, err)
	require.NotContains(t, diff, "CANARY")
	require.Contains(t, diff, "TS_AUTHKEY=(hidden")
	require.Contains(t, diff, "LEVEL=information")
}
