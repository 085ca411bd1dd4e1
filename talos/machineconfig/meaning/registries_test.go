package meaning

import (
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/require"
)

func TestChangedRegistries(t *testing.T) {
	mirror := typed("RegistryMirrorConfig", "name: quay.io, endpoints: [{url: 'https://m.example:5000/v2'}]")
	before := Of(generated(t, 13, machine.TypeWorker, mirror))
	for _, tt := range []struct{ patch, want string }{
		{"machine: {nodeLabels: {a: b}}", ""},
		{"machine: {registries: {mirrors: {'*': {endpoints: ['https://n.example']}}}}", "*"},
		{"machine: {registries: {config: {r.example: {auth: {username: u}}}}}", "r.example"},
		{"machine: {registries: {config: {r.example: {tls: {insecureSkipVerify: true}}}}}", "r.example"},
		{typed("RegistryMirrorConfig", "name: ghcr.io, endpoints: [{url: 'https://n.example'}]"), "ghcr.io"},
		{typed("RegistryAuthConfig", "name: registry-1.docker.io, username: u"), "docker.io registry-1.docker.io"},
		{typed("RegistryTLSConfig", "name: 'm.example:5000', insecureSkipVerify: true"), "m.example:5000 quay.io"},
	} {
		after := Of(generated(t, 13, machine.TypeWorker, mirror, tt.patch))
		require.Equal(t, tt.want, strings.Join(before.ChangedRegistries(after), " "), tt.patch)
		require.Equal(t, tt.want, strings.Join(after.ChangedRegistries(before), " "), tt.patch)
	}
}
