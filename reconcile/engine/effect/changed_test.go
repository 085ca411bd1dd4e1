package effect

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"
)

func TestChangedFields(t *testing.T) {
	const base = "version: v1alpha1\nmachine:\n  type: worker\n"
	a, err := configloader.NewFromBytes([]byte(base + "  token: OLD\n  certSANs: [a]\n  sysctls: {same: '1'}\n"))
	require.NoError(t, err)
	b, err := configloader.NewFromBytes([]byte(base + "  token: NEW\n  certSANs: [b]\n  sysctls: {same: '1', added: '2'}\n" +
		"---\napiVersion: v1alpha1\nkind: KmsgLogConfig\nname: remote\nurl: tcp://192.0.2.1:514\n"))
	require.NoError(t, err)
	require.Equal(t, []string{"KmsgLogConfig/remote.url", "machine.certSANs", "machine.sysctls.added", "machine.token"}, ChangedFields(a, b))
	require.Contains(t, ChangedFields(b, a), "KmsgLogConfig.url", "only the machine has the document's name")
	require.Empty(t, ChangedFields(b, b))
}
