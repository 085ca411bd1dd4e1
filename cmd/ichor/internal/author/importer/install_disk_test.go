package importer

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// An imported machine must be installable again, so no patch may override the disk that it declares.
func TestBuild_DeclaresNoOverriddenDisk(t *testing.T) {
	for contract, test := range map[string]struct{ patch, declared string }{
		"v1.13": {"machine: {install: {diskSelector: {type: nvme}}}", "diskSelector:"},
		"v1.14": {"apiVersion: v1alpha1\nkind: UnattendedInstallConfig\nprovisioning: {diskSelector: {match: disk.transport == 'nvme'}}", ""},
	} {
		c, source := newCluster(t, contract, "v1.14.1")
		c.patch(t, test.patch, w2)
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		files := mustBuild(t, source).files
		require.Contains(t, string(files["machines/n2.yaml"]), test.declared)
		require.NotContains(t, string(files["machines/n2.yaml"]), " disk:")
		if test.declared == "" {
			require.NotContains(t, string(files["cluster.yaml"]), " disk:")
			require.Contains(t, string(files["machines/n1.yaml"]), " disk: /dev/")
		}
	}
}
