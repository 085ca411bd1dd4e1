package main

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/world"
)

func TestCtlImage(t *testing.T) {
	dir := folder(t)
	farm, err := talossim.Start(t.Context(), talossim.Options{Dir: dir})
	require.NoError(t, err)
	defer farm.Close()
	stop, err := control(t.Context(), dir, &board{farm: farm})
	require.NoError(t, err)
	defer stop()

	_, err = ctl(t, "--dir", dir, "image", "/installer:v1.14.1", "--fault", "hangs", "--pull-time", "5m", "--extensions", "zfs")
	require.NoError(t, err)
	registry := &farm.World().Registry
	image := registry.Get("example.com/installer:v1.14.1")
	require.Contains(t, image.ByDigest, "example.com/installer@sha256:")
	require.Equal(t, world.Image{Fault: world.Hangs, PullTime: 5 * time.Minute, Version: "v1.14.1", Extensions: []string{"zfs"}, ByDigest: image.ByDigest}, image)
	require.Empty(t, registry.Get("example.com/installer:v1.14.10").Fault)

	_, err = ctl(t, "--dir", dir, "image", ":v1.14.1", "--fault", "burns")
	require.ErrorContains(t, err, "--fault must be one of")
}

func TestUp_RefusesUnsupportedVersion(t *testing.T) {
	for _, version := range []string{"v1.10.9", talosrelease.Untested + ".0", "v1.13", "latest"} {
		require.ErrorContains(t, execute(t.Context(), io.Discard, "up", "--dir", folder(t), "--talos-version", version), "cannot simulate")
	}
}
