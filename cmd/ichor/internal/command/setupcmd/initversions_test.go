package setupcmd

import (
	"crypto/ecdsa"
	"crypto/x509"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/secretscmd"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

var releaseNames = strings.NewReplacer("NEWEST", talosrelease.Newest, "NEXT", talosrelease.Untested, "LATEST", talosrelease.Latest)

func bootedFrom(versions string) []initMachine {
	return xslices.Map(strings.Fields(releaseNames.Replace(versions)), func(version string) initMachine { return initMachine{name: "cp-1", booted: version} })
}

func TestInit_InstallsTheNewestPatchOfTheBootedRelease(t *testing.T) {
	for booted, want := range map[string]string{
		"":                         "LATEST",
		"NEWEST.0-rc.1":            "LATEST",
		"NEWEST.0 NEWEST.40":       "NEWEST.40",
		"v1.11.2 NEWEST.0 v1.11.3": "v1.11.6",
		"v1.9.0 unknown":           "LATEST",
	} {
		version, _ := versionToInstall(bootedFrom(booted))
		require.Equal(t, releaseNames.Replace(want), version, booted)
	}
}

func TestInit_FollowsTheVersionOnADisk(t *testing.T) {
	version, _ := versionToInstall([]initMachine{{booted: "v1.14.0", seen: talos.Observation{Preinstalled: fact.Yes}}})
	require.Equal(t, "v1.14.0", version)
}

func TestInit_ChoosesNoUnknownRelease(t *testing.T) {
	a := &cli.App{Terminal: &cli.Terminal{Err: io.Discard}}
	for _, booted := range []string{"NEXT.2", "NEWEST.0 NEXT.0-rc.1", "v1.99.0"} {
		f := &initFlags{}
		require.ErrorContains(t, chooseVersions(a, f, bootedFrom(booted)), "but this Ichor supports", booted)
		require.Empty(t, f.talosVersion)
	}
	asked := &initFlags{talosVersion: talosrelease.Untested + ".2"}
	require.NoError(t, chooseVersions(a, asked, bootedFrom("NEXT.2")))
	require.Equal(t, talosrelease.Untested, asked.untested())
}

// The keys are those that talosctl of the same release generates.
func TestInit_GeneratesKeysOfTheRelease(t *testing.T) {
	for version, want := range map[string][2]string{"v1.14.9": {"Ed25519", "P-256"}, "v1.15.0": {"P-384", "P-384"}} {
		contract, err := contractOf(version)
		require.NoError(t, err)
		bundle, err := secretscmd.GenerateBundle(contract)
		require.NoError(t, err)
		cas := bundle.CACertificates()
		require.Equal(t, want[0], keyType(cas["os"]), version)
		for _, name := range []string{"kubernetes", "aggregator", "etcd"} {
			require.Equal(t, want[1], keyType(cas[name]), version, name)
		}
	}
}

func keyType(certificate *x509.Certificate) string {
	if key, ok := certificate.PublicKey.(*ecdsa.PublicKey); ok {
		return key.Params().Name
	}
	return certificate.PublicKeyAlgorithm.String()
}
