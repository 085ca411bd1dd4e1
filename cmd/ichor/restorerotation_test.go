//go:build !unit

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestRecoverCluster_GuardsAgainstEarlierCAs(t *testing.T) {
	b := newRestoreBench(t, "127.0.89.201", 1)
	at := time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)
	b.bucket(at, 5)
	b.backup()
	destination, owner := b.place()
	cas := bundles.Authorities(b.bundle).ForSnapshot()
	cas.Talos = strings.Repeat("0", 64)
	_, err := fleettest.StoreSnapshot(t.Context(), destination.Destination, owner, filepath.Join(b.dir, "spool"), model.NewSnapshot(map[string]string{"/registry/a": "b"}, 700), at.Add(time.Hour), cas)
	require.NoError(t, err)

	command := append(b.typed(pageCommands(t)[1]), "--backup", "prod", "--work", filepath.Join(b.dir, "work"))
	code, _, said := b.runUntil(nil, slices.Concat(command, []string{"--confirm", "prod"})...)
	require.Equal(t, 1, code, said)
	require.Contains(t, said, "is from before a rotation of the Talos CA,")
	require.Zero(t, b.accepted("cp-1", "ApplyConfiguration"))

	code, _, said = b.runUntil(nil, slices.Concat(command, []string{"--dry-run", "--accept-older"})...)
	require.Zero(t, code, said)
}
