package survivor_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/survivor"
	"ichor.maesh.dev/test/support/etcdfile"
)

func TestMain(m *testing.M) {
	drill.RunIfChild()
	os.Exit(m.Run())
}

// member has a database file, and an etcd that streams no snapshot.
type member struct {
	name   string
	file   []byte
	err    error
	leader uint64
}

func (m member) Name() string { return m.name }

func (m member) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 1, Leader: m.leader}, nil
}

func (member) EtcdSnapshot(context.Context) (io.ReadCloser, error) {
	return nil, errors.New("etcd has no leader")
}

func (m member) EtcdDatabase(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(m.file)), m.err
}

// snapshotOf returns a snapshot with the given number of keys, and its database file.
func snapshotOf(t *testing.T, keys int) (snapshot, file []byte) {
	path := filepath.Join(t.TempDir(), "snapshot")
	_, err := etcdfile.Write(path, etcdfile.Options{Keys: keys, ValueSize: 400})
	require.NoError(t, err)
	snapshot, err = os.ReadFile(path)
	require.NoError(t, err)
	return snapshot, snapshot[:len(snapshot)-sha256.Size]
}

func newCopier(t *testing.T) survivor.Copier {
	spool, err := backup.OpenSpool(t.TempDir())
	require.NoError(t, err)
	passphrase, err := backup.NewPassphrase("id", "secret")
	require.NoError(t, err)
	return survivor.Copier{Spool: spool, Passphrase: passphrase, Clock: clock.RealClock{}, Drill: drill.Run}
}

// withBadEntry breaks one entry, which leaves the revision readable. Only a drill finds that.
func withBadEntry(t *testing.T, file []byte) []byte {
	at := bytes.Index(file, []byte("/registry/pods/default/web-0000007"))
	require.Positive(t, at)
	file = slices.Clone(file)
	file[at-2] = 0xff
	return file
}

func TestNewest_ReturnsTheNewestIntactDatabaseAsASnapshot(t *testing.T) {
	_, old := snapshotOf(t, 100)
	want, newer := snapshotOf(t, 200)
	_, newest := snapshotOf(t, 300)
	c := newCopier(t)
	copied, err := c.Newest(t.Context(), []backup.Node{
		member{name: "cp-1", file: old},
		member{name: "cp-2", file: newer},
		member{name: "cp-3", file: withBadEntry(t, newest)},
		member{name: "cp-4", file: old},
		member{name: "cp-5", err: errors.New("input/output error")},
	})
	require.NoError(t, err)
	defer func() { require.NoError(t, copied.Close()) }()

	require.Equal(t, "cp-2", copied.Member)
	require.Contains(t, copied.Damaged, "cp-3: its drill failed")
	require.Contains(t, copied.Unread, "cp-5: input/output error")
	require.EqualValues(t, 200, copied.Mark(backup.Snapshot{}).Drill.Keys)
	plain, err := backup.Open(copied.Sealed(), c.Passphrase)
	require.NoError(t, err)
	got, err := io.ReadAll(plain)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

func TestNewest_RefusesDamage(t *testing.T) {
	_, file := snapshotOf(t, 300)
	for name, m := range map[string]member{
		"a broken entry":        {file: withBadEntry(t, file)},
		"cut at a page":         {file: file[:16*4096]},
		"cut within a page":     {file: file[:len(file)-100]},
		"zeroed":                {file: make([]byte, len(file))},
		"empty":                 {},
		"without its data file": {err: fs.ErrNotExist},
	} {
		_, err := newCopier(t).Newest(t.Context(), []backup.Node{m})
		require.ErrorIs(t, err, survivor.ErrDamaged, name)
	}
}

func TestNewest_UnknownIsNeitherACopyNorDamage(t *testing.T) {
	_, file := snapshotOf(t, 100)
	for want, other := range map[string]member{
		"database of cp-2: connection reset": {name: "cp-2", err: errors.New("connection reset")},
		"cp-2 has a leader again":            {name: "cp-2", file: file, leader: 1},
	} {
		_, err := newCopier(t).Newest(t.Context(), []backup.Node{member{name: "cp-1"}, other})
		require.ErrorContains(t, err, want)
		require.NotErrorIs(t, err, survivor.ErrDamaged)
	}
}
