package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/s3gateway"
)

func TestBackupDirectory_RestoreRecoverAndMoveToS3(t *testing.T) {
	t.Parallel()
	r := &restorable{world: newWorld(t, "127.0.77.101", 1, 0)}
	root := r.path("backups")
	require.NoError(t, os.MkdirAll(filepath.Join(root, "prod"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(root, "prod", ".ichor"), nil, 0o600))
	r.folder, r.signers = r.path("state"), r.meet()
	r.key(r.signers.alice)
	const document = clusterDir + "/backup.yaml"
	r.files[document] = fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  schedule: "30 %d * * *"
  destination: {directory: prod}
`, distantHour())
	r.push()
	startAgent := func(name string, flags ...string) { r.agent = r.startAgent(name, append(r.signing(), flags...)...) }
	stored := backupIs("stored", func(b *clusterstate.BackupState) bool { return readout.Of(b.Ready).Status && !b.LastSuccess.IsZero() })
	startAgent("one", "--backup-root", root)
	r.awaitState("a first snapshot", stored)
	r.awaitState("the cluster Ready", ready)
	r.checked = r.clone("desk")
	r.repo.Git("-C", r.checked, "config", "user.name", "Alice")
	r.repo.Git("-C", r.checked, "config", "user.email", "alice@example.com")
	r.put("/registry/kept")
	r.succeeds(r.handIn("backup", "now", "--yes", "--follow"))
	r.put("/registry/lost")

	require.Contains(t, r.local("backup", "list").err, "set --backup-root")
	for _, command := range []string{"list", "verify", "drill"} {
		r.succeeds(r.local("backup", command, "--backup-root", root))
	}
	check := func(root string) string {
		return r.local("check", "--repo", r.git.URL, "--git-token-file", r.path("token"), "--state", "file://"+r.folder, "--backup-root", root).out
	}
	require.Regexp(t, `OK +backup +prod/hourly: file:///\S+/backups/prod is writable`, check(root))
	require.Regexp(t, `FAIL +backup .*overlaps the agent's state`, check(r.dir))

	scale := fmt.Sprint(timeScale)
	r.succeeds(r.handIn("restore", "--live", "--cluster", "prod", "--backup-root", root, "--confirm", "prod", "--local-data-loss", "accepted", "--time-scale", scale))
	requireRestored := func() {
		found, _ := r.holds("cp-1", "/registry/kept", "/registry/lost")
		require.Equal(t, []string{"/registry/kept"}, found)
	}
	requireRestored()
	r.awaitState("the cluster Ready", ready)
	r.agent.stop(syscall.SIGTERM)

	// The state and the backups move to S3, as docs/team.md#move-to-an-agent describes.
	for from, prefix := range map[string]string{r.folder: "state", filepath.Join(root, "prod"): "prod"} {
		r.upload(from, prefix)
	}
	before := r.disruptions()
	r.folder = ""
	r.repo.Git("-C", r.checked, "pull", "--quiet")
	text := r.files[document].(string)
	r.change(document, "{directory: prod}", fmt.Sprintf("{s3: {endpoint: %q, region: %s, bucket: %s, prefix: prod, addressing: path}}", r.bucket.Endpoint, s3gateway.Region, bucketName))
	require.NoError(t, os.WriteFile(filepath.Join(r.checked, document), []byte(r.files[document].(string)), 0o600))
	r.merge()
	startAgent("two", "--backup-destination", "s3://"+bucketName+"/prod")
	r.awaitState("the machine managed elsewhere", func(s *clusterstate.State) error {
		if m := s.Machines["cp-1"]; readout.Of(m.Ready).Reason != "ManagedElsewhere" {
			return fmt.Errorf("%+v", readout.Of(m.Ready))
		}
		return nil
	})
	r.succeeds(r.handIn("cluster", "adopt", "prod", "--yes", "--follow"))
	r.awaitState("the adoption", readyAt(r.repo.Tip("main")))
	moved := r.list()
	require.Greater(t, r.snapshotNow().Name, moved[0].Name)
	r.succeeds(r.local("backup", "verify", moved[len(moved)-1].Name, "--s3-credentials", r.path("s3.yaml")))
	require.Equal(t, before, r.disruptions())
	r.agent.stop(syscall.SIGTERM)

	// Every machine, the state and the bucket are lost. The directory is on another disk now.
	r.put("/registry/lost")
	r.wipeAll(r.bundle)
	r.bucket.Stop()
	require.NoError(t, os.CopyFS(r.path("usb"), os.DirFS(root)))
	require.NoError(t, os.RemoveAll(root))
	r.writeFile("bundle.yaml", string(r.plain))
	r.succeeds(r.ichor("backup", "verify", "--bundle", r.path("bundle.yaml"), "--from", r.path("usb", "prod")))
	require.NoError(t, os.WriteFile(filepath.Join(r.checked, document), []byte(text), 0o600))
	r.succeeds(r.local("restore", "--recover-cluster", "--fleet", ".", "--cluster", "prod", "--confirm", "prod", "--backup-root", r.path("usb"),
		"--trust-maintenance-network", "127.0.77.0/24", "--time-scale", scale))
	requireRestored()
}

// upload copies a directory to a prefix of the bucket, without the files that start with a dot.
func (w *world) upload(dir, prefix string) {
	w.t.Helper()
	ctx := context.Background()
	from, err := objectstore.OpenFolder(dir, objectstore.FolderOptions{})
	require.NoError(w.t, err)
	defer from.Close()
	to, err := objectstore.OpenS3(ctx, objectstore.S3Config{Endpoint: w.bucket.Endpoint, Region: s3gateway.Region,
		Bucket: bucketName, Prefix: prefix, Credentials: &objectstore.S3Credentials{AccessKeyID: accessKey, SecretAccessKey: w.s3Secret}})
	require.NoError(w.t, err)
	defer to.Close()
	require.NoError(w.t, from.List(ctx, "", "", func(o objectstore.ObjectInfo) error {
		object, err := from.Get(ctx, o.Key, "")
		if err == nil {
			_, err = to.Put(ctx, o.Key, object.Data, objectstore.If{})
		}
		return err
	}))
}

// distantHour returns the hour in UTC that is half a day away, for a schedule that must not fire during a test.
func distantHour() int { return (time.Now().UTC().Hour() + 12) % 24 }
