package keeper_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// volume is a backup root that is full while it has room snapshots or more.
type volume struct {
	root       string
	room       int
	identities *sealed.Identities
}

func (v *volume) full() error {
	if found, _ := filepath.Glob(filepath.Join(v.root, "prod", "*.snapshot.age")); v.room > 0 && len(found) >= v.room {
		return fmt.Errorf("the disk is full: %w", syscall.ENOSPC)
	}
	return nil
}

type limited struct {
	*objectstore.Directory
	*volume
}

func (l limited) Put(ctx context.Context, key string, data []byte, condition objectstore.If) (string, error) {
	if err := l.full(); err != nil {
		return "", err
	}
	return l.Directory.Put(ctx, key, data, condition)
}

func (l limited) Upload(ctx context.Context, key string, content *io.SectionReader, metadata map[string]string) (objectstore.Stat, error) {
	if err := l.full(); err != nil {
		return objectstore.Stat{}, err
	}
	return l.Directory.Upload(ctx, key, content, metadata)
}

func (v *volume) Open(_ context.Context, _ *schema.Fleet, _ *schema.TalosEtcdBackup, owner backup.Owner) (*keeper.Place, error) {
	if err := os.MkdirAll(filepath.Join(v.root, "prod"), 0o700); err != nil {
		return nil, err
	}
	dir, err := objectstore.OpenDirectory(v.root, "prod")
	if err != nil {
		return nil, err
	}
	return &keeper.Place{Destination: backup.NewDestination(limited{dir, v}, "prod", owner), Key: "prod", Close: dir.Close}, nil
}

// inDirectory returns a backup, and a function that advances the clock and runs a new process on it.
func inDirectory(t *testing.T, opener keeper.Opener, identities func() *sealed.Identities) (*kept, func(time.Duration) clusterstate.Condition) {
	h, data := newHost(t)
	k := h.keep(t, "prod", streaming{data})
	k.want.Backups[0].Spec.Destination = schema.BackupDestination{Directory: "prod"}
	return k, func(after time.Duration) clusterstate.Condition {
		h.clock.Step(after)
		keeper.New(keeper.Options{State: k.state, Opener: opener, Spool: h.spool, Limits: h.limits, Clock: h.clock, Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New(),
			Identities: func() (*sealed.Identities, error) { return identities(), nil }}).Once(t.Context(), k.want)
		return readout.Of(k.memory().Ready)
	}
}

func TestKeeper_FullVolume(t *testing.T) {
	v := &volume{root: t.TempDir()}
	k, run := inDirectory(t, v, nil)
	for range 4 {
		require.True(t, run(time.Hour).Status)
	}
	v.room = 3
	require.NoError(t, os.Remove(filepath.Join(v.root, "prod", k.memory().Snapshots[3].Name)))
	ready := run(time.Hour)
	require.Equal(t, "Failed", ready.Reason)
	require.Regexp(t, `the disk is full.*also \(SnapshotsMissing\)`, statetest.Text(ready.Message))

	k.want.Backups[0].Spec.Retention = &schema.Retention{KeepLast: new(1)}
	ready = run(time.Second)
	require.True(t, ready.Status, statetest.Text(ready.Message))
	require.Len(t, k.memory().Snapshots, 1)
}

func TestKeeper_UnmountedVolume(t *testing.T) {
	root := filepath.Join(t.TempDir(), "nas")
	require.NoError(t, os.Mkdir(root, 0o700))
	k, run := inDirectory(t, &keeper.Places{Root: root, StateLocation: "file:///state"}, nil)
	require.Equal(t, "DirectoryMissing", run(0).Reason, "a new state cannot tell a new backup from an unmounted one")
	require.NoDirExists(t, filepath.Join(root, "prod"))
	require.NoError(t, errors.Join(os.Mkdir(filepath.Join(root, "prod"), 0o700), os.WriteFile(filepath.Join(root, "prod", keeper.PresenceFile), nil, 0o600)))
	require.True(t, run(time.Second).Status)
	unmount := func() { require.NoError(t, errors.Join(os.Rename(root, root+".away"), os.Mkdir(root, 0o700))) }
	unmount()
	require.Equal(t, "DirectoryMissing", run(time.Hour).Reason)
	require.NoError(t, errors.Join(os.Remove(root), os.Rename(root+".away", root)))
	require.True(t, run(time.Second).Status)
	require.Len(t, k.memory().Snapshots, 2)

	unmount()
	require.NoError(t, os.Mkdir(filepath.Join(root, "prod"), 0o700))
	require.Equal(t, "DirectoryMissing", run(time.Hour).Reason, "the directory itself may be the mount point")
	require.NoError(t, os.WriteFile(filepath.Join(root, "prod", keeper.PresenceFile), nil, 0o600))
	require.Equal(t, "SnapshotsMissing", run(time.Second).Reason)
}

func TestKeeper_CopyFollowsTheFiles(t *testing.T) {
	v := &volume{root: t.TempDir()}
	k, run := inDirectory(t, v, func() *sealed.Identities { return v.identities })
	files := fstest.MapFS{}
	commit := func(name, text string) {
		files[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
		k.want.Fleet, _ = schema.Load(files, []string{"."})
	}
	newKey := func() *sealed.Identities {
		key, err := age.GenerateX25519Identity()
		require.NoError(t, err)
		commit("recipients.txt", key.Recipient().String())
		identities, err := sealed.ParseIdentities("key", []byte(key.String()))
		require.NoError(t, err)
		return identities
	}
	stored := func(identities *sealed.Identities) (*clustercopy.Copy, error) {
		place, err := v.Open(t.Context(), nil, nil, k.want.Owner)
		require.NoError(t, err)
		defer place.Close()
		return place.Files(t.Context(), identities)
	}
	commit("cluster.yaml", fleettest.Cluster("prod", "1f3a9c0d2b4e6f70", "10.0.0.10", 1))
	commit("secrets.age", "first")
	old := newKey()
	v.identities = old
	require.True(t, run(0).Status)

	commit("secrets.next.age", "a rotation")
	require.True(t, run(time.Second).Status)
	c, err := stored(old)
	require.NoError(t, err)
	require.Equal(t, "a rotation", string(c.Files["secrets.next.age"]))

	rekeyed := newKey()
	require.Equal(t, "FilesNotCopied", run(time.Second).Reason, "a copy that the agent cannot open replaces nothing")
	_, err = stored(old)
	require.NoError(t, err)
	v.identities = rekeyed
	require.True(t, run(time.Second).Status)
	_, err = stored(old)
	require.True(t, sealed.LacksIdentity(err))

	require.NoError(t, os.WriteFile(filepath.Join(v.root, "prod", clustercopy.Key), []byte("damaged"), 0o600))
	require.True(t, run(time.Second).Status)
	_, err = stored(rekeyed)
	require.NoError(t, err)
}
