package e2e

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/radosgw"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/s3quirks"
)

func TestRadosGW(t *testing.T) {
	for _, versioned := range []bool{false, true} {
		t.Run(fmt.Sprint("versioned=", versioned), func(t *testing.T) {
			w := newWorld(t, "127.0.77.171", 1, 0)
			server := radosgw.Start(t, accessKey, w.s3Secret)
			server.MakeBucket(t, bucketName)
			if versioned {
				server.EnableVersioning(t, bucketName)
			}
			w.bucket = &s3gateway.Child{Endpoint: server.Endpoint}
			requireBucketWorks(w, !versioned)
		})
	}
}

func TestLong_VersionedCeph(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.77.181", 1, 0)
	w.bucket = &s3gateway.Child{Endpoint: s3quirks.Start(t, w.bucket.Endpoint, accessKey, w.s3Secret, s3quirks.VersionedCeph)}
	requireBucketWorks(w, false)
}

// requireBucketWorks runs backups, a drill, retention and a live restore, with the state in the same bucket.
func requireBucketWorks(w *world, conditional bool) {
	t := w.t
	var flags []string
	if !conditional {
		refused := w.once("refused")
		require.NotZero(t, refused.code)
		require.Contains(t, refused.err, "--single-agent")
		flags = []string{"--single-agent"}
	}
	r := withBackups(w, flags...)
	checked := r.local(slices.Concat([]string{"check", "--repo", r.git.URL, "--git-token-file", r.path("token"),
		"--backup-destination", "s3://" + bucketName + "/" + snapshotsAt}, r.stateArguments(), flags)...).out
	require.Regexp(t, `OK +backup .* is writable`, checked)
	require.NotRegexp(t, `FAIL +state`, checked)

	second := r.snapshotNow()
	r.put("/registry/kept")
	third := r.snapshotNow()
	require.Equal(t, []string{third.Name, second.Name, r.older.Name}, snapshotNames(r.list()))

	r.succeeds(r.local("backup", "drill", "--s3-credentials", r.path("s3.yaml")))
	drilled := r.list()[0].Drill
	require.NotNil(t, drilled)
	require.True(t, drilled.Passed)

	r.repo.Git("-C", r.checked, "pull", "--quiet")
	const document = clusterDir + "/backup.yaml"
	r.writeFile("desk/"+document, r.files[document].(string)+"  retention: {keepLast: 2, keepDaily: 0, keepWeekly: 0}\n")
	r.merge()
	r.awaitState("the oldest snapshot pruned", backupIs("pruned", func(b *clusterstate.BackupState) bool { return len(b.Snapshots) == 2 }))
	require.Equal(t, []string{third.Name, second.Name}, snapshotNames(r.list()))

	r.put("/registry/lost")
	r.succeeds(r.handIn("restore", "--live", "--cluster", "prod", "--s3-credentials", r.path("s3.yaml"), "--confirm", "prod",
		"--local-data-loss", "accepted", "--via-state", "--time-scale", fmt.Sprint(timeScale)))
	found, _ := r.holds("cp-1", "/registry/kept", "/registry/lost")
	require.Equal(t, []string{"/registry/kept"}, found)
	require.True(t, slices.ContainsFunc(r.list(), func(s backup.Snapshot) bool { return s.PreRestore }))
	r.awaitState("the cluster Ready", ready)
	_, code := r.agent.stop(syscall.SIGTERM)
	require.Zero(t, code)
	r.succeeds(r.local(append([]string{"audit", "verify", "--fleet", "."}, r.stateArguments()...)...))
}

func snapshotNames(snapshots []backup.Snapshot) []string {
	var names []string
	for _, s := range snapshots {
		names = append(names, s.Name)
	}
	return names
}
