package effect

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMayRestartAPIServer(t *testing.T) {
	const document = "apiVersion: v1alpha1\nkind: "
	for patch, want := range map[string]bool{
		"cluster: {apiServer: {extraArgs: {event-ttl: 2h}}}":              true,
		"cluster: {scheduler: {extraArgs: {v: '2'}}}":                     true,
		"machine: {controlPlane: {scheduler: {disabled: true}}}":          true,
		document + "KubeAuditPolicyConfig\nconfiguration: {kind: Policy}": true,
		"machine: {sysctls: {a: b}}":                                      false,
		"machine: {nodeLabels: {a: b}}":                                   false,
		document + "KubeNodeConfig\nlabels: {a: b}":                       false,
	} {
		require.Equal(t, want, MayRestartAPIServer(patched(t, ""), patched(t, patch)), patch)
	}
	const worker = "machine: {type: worker}\n"
	require.False(t, MayRestartAPIServer(patched(t, worker), patched(t, worker+"cluster: {clusterName: other}")))
}
