//go:build !unit

package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/test/support/statetest"
)

func TestRollout_RefusesTwoKeyChangesInOnePoll(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		const file, old, next = "clusters/prod/cluster.yaml", "{slot: 0, nodeID: {}}", "{slot: 1, kms: {endpoint: 'https://kms.example.com'}}"
		original := string(l.fleet.files[file].Data)
		push := func(keys ...string) string {
			l.fleet.write(file, withPatches("{inline: {apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, "+
				"encryption: {provider: luks2, keys: ["+strings.Join(keys, ", ")+"]}}}")(original))
			return l.source.Push(l.fleet.files)
		}
		applied := func(commit string) {
			t.Helper()
			require.True(t, everywhere(commit)(l.run(l.config("agent"), everywhere(commit))))
		}
		applied(push(old))

		calls := l.mutating()
		push(old, next)
		push(next)
		report := l.run(l.config("agent"), says(map[string]string{"cp-1": "ChangeRefused", "w-1": "ChangeRefused"}))
		require.Contains(t, statetest.Text(saysOf(report, "w-1").Message), "every encryption key of VolumeConfig/EPHEMERAL is replaced")
		require.Equal(t, calls, l.mutating())

		// This is the procedure that the message names.
		applied(push(old, next))
		applied(push(next))
		require.Equal(t, map[string]int{"cp-1": 2, "w-1": 2}, l.accepted("Reboot"))
	})
}

func TestRollout_AppliesAnAllowedChange(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("agent"), allReady)
		const file = "clusters/prod/cluster.yaml"
		l.fleet.write(file, withPatches("{inline: {cluster: {network: {podSubnets: [10.200.0.0/16]}}}}")(string(l.fleet.files[file].Data)))
		l.source.Push(l.fleet.files)
		report := l.run(l.config("agent"), says(map[string]string{"cp-1": "ChangeRefused", "w-1": "ChangeRefused"}))
		require.Contains(t, statetest.Text(saysOf(report, "cp-1").Message), "annotate the cluster with 'ichor.maesh.dev/allow-change: pod-network'")

		l.replace(file, "{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/allow-change: pod-network}}")
		commit := l.source.Push(l.fleet.files)
		require.True(t, everywhere(commit)(l.run(l.config("agent"), everywhere(commit))))
	})
}
