//go:build !unit

package importer

import (
	"crypto/tls"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	talosmachine "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/tier"
	"ichor.maesh.dev/test/talossim"
)

// Talos's own generator and client configure the machine, with a post-quantum CA for the Talos API.
func TestReadCluster_Talos115(t *testing.T) {
	tier.Integration(t)
	const address, version = "127.0.117.41", "v1.15.0"
	ctx := t.Context()
	farm, err := talossim.Start(t.Context(), talossim.Options{Dir: t.TempDir(), First: address, ControlPlanes: 1, TimeScale: 30, TalosVersion: version})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, farm.Close()) })

	input, err := generate.NewInput("lab", "https://"+address+":6443", "1.38.0", generate.WithVersionContract(config.TalosVersion1_15),
		generate.WithSecretsBundleOptions(secrets.WithPQC(secrets.PKITalos), secrets.WithECDSAServiceAccountKey()),
		generate.WithEndpointList([]string{address}), generate.WithInstallDisk("/dev/sda"), generate.WithAllowSchedulingOnControlPlanes(true),
		generate.WithInstallImage(schema.FactoryInstaller+"/"+schema.EmptySchematic+":"+version))
	require.NoError(t, err)
	generated, err := input.Config(talosmachine.TypeControlPlane)
	require.NoError(t, err)
	text, err := generated.Bytes()
	require.NoError(t, err)
	maintenance, err := client.New(t.Context(), client.WithEndpoints(address), client.WithTLSConfig(&tls.Config{InsecureSkipVerify: true}))
	require.NoError(t, err)
	defer maintenance.Close()
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		_, err := maintenance.ApplyConfiguration(ctx, &machineapi.ApplyConfigurationRequest{Data: text, Mode: machineapi.ApplyConfigurationRequest_AUTO})
		require.NoError(t, err)
	}, time.Minute, 100*time.Millisecond)

	talosconfig, err := input.Talosconfig()
	require.NoError(t, err)
	options := ClusterOptions{}
	options.Talosconfig, err = talosconfig.Bytes()
	require.NoError(t, err)
	var source *Source
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		source, err = ReadCluster(ctx, options)
		require.NoError(t, err)
	}, time.Minute, 200*time.Millisecond)
	fleet := mustBuild(t, source)
	require.Equal(t, 1, fleet.Approved)
	require.Empty(t, patchNames(fleet))
	require.Contains(t, string(fleet.files["cluster.yaml"]), "contract: v1.15")
}
