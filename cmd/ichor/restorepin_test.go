//go:build !unit

package main

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

// place opens the bucket of the bench, and the folder of its state, with the cluster's keys.
func (b *restoreBench) place() (*backup.Opened, backup.Owner) {
	b.t.Helper()
	owner := ownerOf(b.t, b.bundle)
	destination, err := backup.OpenDestination(b.t.Context(), objectstore.S3Config{Endpoint: b.s3, Bucket: "backups", Prefix: "prod",
		Credentials: &objectstore.S3Credentials{AccessKeyID: canaryAccess, SecretAccessKey: canarySecret}}, owner)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = destination.Close() })
	return destination, owner
}

func ownerOf(t *testing.T, bundle *secretbundle.Bundle) backup.Owner {
	t.Helper()
	material := bundle.SealingMaterial()
	owner, err := backup.NewOwner(material.ClusterID, material.ClusterSecret, material.EncryptionSecret)
	require.NoError(t, err)
	return owner
}

// withState works on the state as an agent would, and gives what stands there.
func (b *restoreBench) withState(owner backup.Owner, work func(*statefile.Cluster)) *clusterstate.State {
	b.t.Helper()
	store, err := objectstore.OpenFolder(b.state, objectstore.FolderOptions{})
	require.NoError(b.t, err)
	defer func() { _ = store.Close() }()
	handle, err := statefile.OpenCluster(store, statefile.Options{Name: "prod", Sealer: owner.Sealer, WriterID: objectstore.NewNonce()})
	require.NoError(b.t, err)
	if work != nil {
		work(handle)
	}
	state, err := handle.Load(b.t.Context())
	require.NoError(b.t, err)
	return state
}

// requireCopy says whether a copy is in the bucket, whole.
func requireCopy(t *testing.T, d *backup.Opened, there bool, pinned, digest string) {
	t.Helper()
	_, err := fleettest.ReadSnapshot(t.Context(), d.Destination, pinned, digest)
	if there {
		require.NoError(t, err)
	} else {
		require.ErrorIs(t, err, objectstore.ErrNotFound)
	}
}

// TestLong_ARecoveryOutlivesItsSnapshot deletes the snapshot under a restore that an agent began and the command ends, and under one that the command
// began: each goes on from its copy, which the state remembers for the agent that takes it away.
func TestLong_ARecoveryOutlivesItsSnapshot(t *testing.T) {
	b := newRestoreBench(t, "127.0.90.101", 1)
	b.bucket(time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), 50)
	b.backup()
	b.configure("cp-1")
	destination, owner := b.place()
	ctx := t.Context()
	contents, err := destination.Look(ctx)
	require.NoError(t, err)
	first := contents.Snapshots[0]
	spool, err := backup.OpenSpool(t.TempDir())
	require.NoError(t, err)
	agents := backup.PinnedName("0123456789abcdef")
	require.NoError(t, destination.Pin(ctx, spool, first.Name, first.SHA256, agents))
	require.NoError(t, destination.Unpin(ctx, first.Name))

	node := b.farm.Node("cp-1")
	live := recovery.Marker{SchemaVersion: 1, Kind: "recover-cluster", Phase: recovery.PhaseRecovering, ID: recovery.NewID(), Operation: "0123456789abcdef",
		Cluster: recovery.Cluster{Name: "prod", ID: owner.ClusterID}, Driver: recovery.Driver{ID: "agent", Epoch: 3}, Began: time.Now().Add(-2 * time.Hour).UTC(),
		Snapshot: recovery.Snapshot{Name: first.Name, SHA256: first.SHA256, Revision: 51, Keys: 50}, Target: "cp-1", Wipe: []string{"cp-1"}, Pinned: agents,
		Machines: []recovery.Machine{{Name: "cp-1", Endpoint: node.Address(), UUID: node.UUID()}}}
	content, err := json.Marshal(live)
	require.NoError(t, err)
	marker := destination.Marker()
	_, err = marker.Read(ctx)
	require.NoError(t, err)
	require.NoError(t, marker.Swap(ctx, content))
	b.withState(owner, func(c *statefile.Cluster) {
		require.NoError(t, c.Create(ctx, &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Lock: &clusterstate.Lock{Holder: "operation:0123456789abcdef"},
			Cluster: clusterstate.ClusterIdentity{Name: "prod", ID: owner.ClusterID, BundleFingerprint: b.bundle.Fingerprint(), CAs: b.bundle.CAs()}}))
	})

	fresh := pageCommands(t)[1]
	code, out, said := b.runUntil(nil, b.typed(fresh)...)
	require.Zero(t, code, said)
	require.Regexp(t, `Resuming the recovery of prod from .* \(recovering\)`, said)
	require.Contains(t, out, "Recovered prod from "+first.Name+": etcd started with the snapshot's 50 keys")
	b.whole(50, "cp-1")
	requireCopy(t, destination, true, agents, first.SHA256)
	content, err = destination.Marker().Read(ctx)
	require.NoError(t, err)
	ended, err := recovery.DecodeMarker(content)
	require.NoError(t, err)
	require.Equal(t, recovery.PhaseDone, ended.Phase)
	require.Equal(t, live.Operation, ended.Operation)
	record := b.withState(owner, nil).LastRestore
	require.Equal(t, []string{"prod", agents}, []string{record.Backup, record.Pinned})

	b.bucket(time.Now().Add(time.Second), 60) // after the snapshot that the recovery stored
	contents, err = destination.Look(ctx)
	require.NoError(t, err)
	second, err := contents.Find("")
	require.NoError(t, err)
	own := backup.PinnedName(second.SHA256)
	code, _, said = b.runUntil(func() bool { return b.accepted("cp-1", "Reset") == 1 }, append(b.typed(fresh), "--wipe", "cp-1")...)
	require.Equal(t, cli.ExitCannot, code, said)
	requireCopy(t, destination, true, own, second.SHA256)
	require.NoError(t, destination.Unpin(ctx, second.Name))
	code, _, said = b.runUntil(nil, b.typed(fresh)...)
	require.Zero(t, code, said)
	b.whole(60, "cp-1")
	require.Equal(t, 1, b.accepted("cp-1", "Reset"))
	requireCopy(t, destination, true, own, second.SHA256)
	requireCopy(t, destination, false, agents, "")
	record = b.withState(owner, nil).LastRestore
	require.Equal(t, []string{"prod", own}, []string{record.Backup, record.Pinned})
}
