//go:build !unit

package talos_test

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
)

func TestCheckTimeServers_NeedsOneAnswer(t *testing.T) {
	r, n := newMachine(t, "127.0.40.141", "v1.13.6", "v1.13")
	r.configure(n, r.render(n))
	r.awaitEmptyEtcd(n, "")
	for servers, want := range map[string]string{
		"dead-ntp.example.com, time.example.com": "",
		"dead-ntp.example.com":                   "none of its time servers answers",
	} {
		patch, err := configpatcher.LoadPatch([]byte("machine: {time: {servers: [" + servers + "]}}"))
		require.NoError(t, err)
		patched, err := configpatcher.Apply(configpatcher.WithBytes(r.render(n).Bytes), []configpatcher.Patch{patch})
		require.NoError(t, err)
		config, err := patched.Bytes()
		require.NoError(t, err)
		require.NoError(t, r.session(n).ApplyConfig(r.soon(), talos.ApplyRequest{Config: config, Mode: talos.ApplyNoReboot}))

		problem, err := r.session(n).CheckTimeServers(r.soon())
		require.NoError(t, err)
		require.Equal(t, want, problem)
	}
}
