//go:build !unit

package main

import (
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/gittest"
)

func TestRecoverCluster_Plan(t *testing.T) {
	b := newRestoreBench(t, "127.0.89.121", 1)
	b.bucket(time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC), 50)
	b.backup()
	destination, owner := b.place()
	work := filepath.Join(b.dir, "work")
	command := append(b.typed(pageCommands(t)[1]), "--backup", "prod", "--work", work)
	// declined returns the plan of a recovery that is then not confirmed.
	declined := func(more ...string) string {
		_, _, said := b.runUntil(nil, slices.Concat(command, []string{"--confirm", "no"}, more)...)
		return said
	}
	mark := func(t *testing.T, file *backup.Marker, m recovery.Marker) {
		m.SchemaVersion, m.Kind, m.Cluster = 1, "recover-cluster", recovery.Cluster{Name: "prod", ID: owner.ClusterID}
		content, err := json.Marshal(m)
		require.NoError(t, err)
		_, err = file.Read(t.Context())
		require.NoError(t, err)
		require.NoError(t, file.Swap(t.Context(), content))
	}

	t.Run("a dry run changes nothing", func(t *testing.T) {
		code, out, said := b.runUntil(nil, append(slices.Clone(command), "--dry-run")...)
		require.Zero(t, code, said)
		require.Regexp(t, `\AData loss:\n  - all Kubernetes changes since the snapshot, which was taken `, out)
		require.Contains(t, out, "raised to 1000000051")
		require.Contains(t, out, "cp-1 will recover etcd")
		require.Zero(t, b.accepted("cp-1", "ApplyConfiguration"))
		require.NoFileExists(t, filepath.Join(b.state, "prod", "state.json"))
		contents, err := destination.Look(t.Context())
		require.NoError(t, err)
		require.False(t, contents.Marker || contents.MarkerEnded)
		requireCopy(t, destination, false, backup.PinnedName(contents.Snapshots[0].SHA256), "")
	})
	t.Run("versions are checked before any config is sent", func(t *testing.T) {
		from := func(file string, more ...string) (int, string) {
			code, _, said := b.runUntil(nil, slices.Concat(b.typed(pageCommands(t)[1]), []string{"--work", work, "--file", file}, more)...)
			return code, said
		}
		code, said := from("../../backup/revision/testdata/etcd-3.7.snapshot", "--confirm", "prod")
		require.Equal(t, 1, code, said)
		require.Contains(t, said, "storage version v3.7, which cp-1 (etcd v3.6) cannot read")

		old := filepath.Join(t.TempDir(), "old")
		require.NoError(t, os.WriteFile(old, model.NewSnapshot(map[string]string{"/registry/pods/kube-system/kube-apiserver-cp-1": "kube-apiserver:v1.31.0"}, 5), 0o600))
		_, said = from(old, "--confirm", "prod")
		require.Contains(t, said, "the snapshot is from Kubernetes v1.31")
		code, said = from(old, "--dry-run", "--accept-older")
		require.Zero(t, code, said)
		require.Zero(t, b.accepted("cp-1", "ApplyConfiguration"))
	})
	t.Run("above a restore from another destination", func(t *testing.T) {
		text, err := os.ReadFile(filepath.Join(b.fleet, "clusters/prod/backup.yaml"))
		require.NoError(t, err)
		second := strings.NewReplacer("metadata: {name: prod}", "metadata: {name: second}", "prefix: prod", "prefix: second").Replace(string(text))
		require.NoError(t, os.WriteFile(filepath.Join(b.fleet, "clusters/prod/second.yaml"), []byte(second), 0o600))
		other, err := backup.OpenDestination(t.Context(), objectstore.S3Config{Endpoint: b.s3, Bucket: "backups", Prefix: "second"}, owner)
		require.NoError(t, err)
		defer func() { _ = other.Close() }()
		mark(t, other.Marker(), recovery.Marker{Phase: recovery.PhaseDone, Snapshot: recovery.Snapshot{Raised: 1000001183}})
		require.Contains(t, declined(), "raised to 2000001183")
	})
	t.Run("above an unfinished restore from a file", func(t *testing.T) {
		folder, err := objectstore.OpenFolder(work, objectstore.FolderOptions{})
		require.NoError(t, err)
		mark(t, backup.NewMarker(folder, owner.Sealer), recovery.Marker{Phase: recovery.PhaseJoining, Snapshot: recovery.Snapshot{Raised: 2000000000}})
		require.NoError(t, folder.Close())
		require.Contains(t, declined(), "raised to 3000000000")
	})
	t.Run("above a recovery that only took the lock", func(t *testing.T) {
		b.withState(owner, func(c *statefile.Cluster) {
			fence := &recovery.StateFence{State: c, ID: recovery.NewID(), Revision: 3000000000}
			require.NoError(t, fence.Take(t.Context(), clusterstate.ClusterIdentity{Name: "prod"}, time.Now()))
		})
		require.Contains(t, declined(), "raised to 4000000000")
	})
	t.Run("above --min-revision", func(t *testing.T) {
		require.Contains(t, declined("--min-revision", "7000000000"), "raised to 8000000000")
		require.Contains(t, declined("--min-revision", "7", "--revision-bump=false"), "cannot be combined")
	})
	t.Run("a pre-upgrade snapshot is labelled", func(t *testing.T) {
		other, err := backup.OpenDestination(t.Context(), objectstore.S3Config{Endpoint: b.s3, Bucket: "backups", Prefix: "second"}, owner)
		require.NoError(t, err)
		defer func() { _ = other.Close() }()
		spool, err := backup.OpenSpool(t.TempDir())
		require.NoError(t, err)
		taken, err := backup.Take(t.Context(), []backup.Node{&madeUpMember{dir: t.TempDir(), keys: 5, valueSize: 5}}, spool, owner.Passphrase, testclock.NewFakeClock(time.Now()))
		require.NoError(t, err)
		defer func() { _ = taken.Close() }()
		snapshot := other.Describe(taken, "", "")
		snapshot.PreUpgrade = true
		require.NoError(t, other.Store(t.Context(), snapshot, taken))
		_, listed, _ := b.run(append(b.typed(pageCommands(t)[0]), "--backup", "second")...)
		require.Regexp(t, snapshot.Name+`.* \(pre-upgrade\)`, listed)
	})
	t.Run("a pre-restore snapshot is used only by name", func(t *testing.T) {
		spool, err := backup.OpenSpool(t.TempDir())
		require.NoError(t, err)
		taken, err := backup.Take(t.Context(), []backup.Node{&madeUpMember{dir: t.TempDir(), keys: 5, valueSize: 5}}, spool, owner.Passphrase,
			testclock.NewFakeClock(time.Date(2026, 11, 29, 11, 0, 0, 0, time.UTC)))
		require.NoError(t, err)
		defer func() { _ = taken.Close() }()
		damaged := destination.Describe(taken, "", "")
		damaged.PreRestore = true
		require.NoError(t, destination.Store(t.Context(), damaged, taken))

		require.Contains(t, declined(), "Recover prod from etcd-20261129T100000Z")
		require.Contains(t, declined("--snapshot", damaged.Name), "WARNING: "+damaged.Name+" is a pre-restore snapshot")
		_, listed, _ := b.run(append(b.typed(pageCommands(t)[0]), "--backup", "prod")...)
		require.Regexp(t, damaged.Name+`.* \(pre-restore\)`, listed)

		repo := gittest.New(t)
		files := gittest.Files{}
		require.NoError(t, fs.WalkDir(os.DirFS(b.fleet), "clusters", func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			content, err := os.ReadFile(filepath.Join(b.fleet, name))
			files[name] = string(content)
			return err
		}))
		repo.Commit(files)
		for _, interactive := range []bool{false, true} {
			var out strings.Builder
			live := &operationcmd.RunOpRun{App: &cli.App{Terminal: &cli.Terminal{In: strings.NewReader("\n"), Err: &out, Interactive: interactive}, Clock: clock.RealClock{}},
				Scrubber: scrub.New(), Flags: &operationcmd.RunOpFlags{Print: true, Restore: &operationcmd.RestoreOpFlags{NoFetch: true, NoLook: true}}}
			live.Getenv = func(string) string { return "" }
			live.Flags.Workspace.Repo, live.Flags.State.Identities = repo.URL(), []string{b.keys}
			live.Flags.Request = runop.Request{Kind: schema.OperationEtcdRestore, Target: "prod", Life: time.Hour}
			t.Cleanup(live.Close)
			require.NoError(t, live.Prepare(t.Context()))
			require.Equal(t, "etcd-20261129T100000Z.snapshot.age", live.Draft.Operation.Spec.EtcdRestore.Snapshot.Name)
			require.Equal(t, interactive, strings.Contains(out.String(), "Snapshot to restore [2]"))
		}
	})
	t.Run("a dry run does not resume a recovery", func(t *testing.T) {
		contents, err := destination.Look(t.Context())
		require.NoError(t, err)
		from := contents.Snapshots[0]
		mark(t, destination.Marker(), recovery.Marker{Phase: recovery.PhaseConfiguring, Target: "cp-1", Snapshot: recovery.Snapshot{Name: from.Name, SHA256: from.SHA256}})
		before, err := destination.Marker().Read(t.Context())
		require.NoError(t, err)
		code, out, said := b.runUntil(nil, append(slices.Clone(command), "--dry-run")...)
		require.Zero(t, code, said)
		require.Contains(t, out, "Resume the recovery of prod")
		after, err := destination.Marker().Read(t.Context())
		require.NoError(t, err)
		require.Equal(t, before, after)
	})
}
