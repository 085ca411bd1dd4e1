package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

func TestRestore_FromFileThenForcePush(t *testing.T) {
	t.Parallel()
	r := withBackups(newWorld(t, "127.0.98.201", 3, 0))
	r.put("/registry/kept")
	r.restoreFromFile()
	r.deliverAfterForcePush()
}

func (r *restorable) restoreFromFile() {
	const target = "cp-3"
	got := r.ichor("backup", "get", r.older.Name, "--decrypt", "--out", r.path("etcd.snapshot"), "--fleet", r.checked,
		"--age-identity", r.path("age.key"), "--s3-credentials", r.path("s3.yaml"))
	require.Zero(r.t, got.code, got.err)
	takenAt := r.older.Time.Add(-time.Second)
	name := "etcd-" + takenAt.UTC().Format("20060102T150405Z") + ".snapshot.age"
	restore := func(confirm string) result {
		return r.typed(pageFile, "", "--taken-at", takenAt.Format(time.RFC3339), "--target", target, "--local-data-loss", "accepted", "--confirm", confirm,
			"--accept-older", "--time-scale", fmt.Sprint(timeScale))
	}
	require.Contains(r.t, restore("staging").err, "nothing was signed")
	require.NoFileExists(r.t, r.stored(name))

	got = restore("prod")
	require.Zero(r.t, got.code, "%s%s", got.out, got.err)
	require.NotContains(r.t, got.err, "cannot verify", "the bundle decrypts the bootstrap token")
	require.Contains(r.t, got.out, "Completed: restored etcd from "+name)
	require.Equal(r.t, target, r.awaitState("the cluster Ready", ready).LastRestore.Target)
	require.NotEmpty(r.t, r.farm.Node(target).Accepted("EtcdRecover"))
	found, members := r.holds(target, "/registry/kept")
	require.Empty(r.t, found, "the file is older than this key")
	require.Equal(r.t, 3, members)

	got = restore("staging")
	require.Equal(r.t, 1, got.code, "%s%s", got.out, got.err)
	require.Contains(r.t, got.out, target+" cannot be the target, because it recovered the last restore")
}

func (r *restorable) deliverAfterForcePush() {
	amended := strings.TrimSpace(r.repo.Git("-c", "user.name=Alice", "-c", "user.email=alice@example.com", "commit-tree", "main^{tree}", "-p", "main^", "-m", "amended"))
	r.repo.ForcePush("main", amended)
	r.awaitState("the force push", func(s *clusterstate.State) error {
		if readout.Of(s.Ready).Reason != "RevisionRewound" {
			return fmt.Errorf("the reason is %s", readout.Of(s.Ready).Reason)
		}
		return nil
	})
	command := []string{"run-op", "node", "restart-service", "cp-1", "--service", "kubelet", "--yes", "--follow"}
	got := r.handIn(command...)
	require.Equal(r.t, 1, got.code, "%s%s", got.out, got.err)
	require.Contains(r.t, got.out, "run this command with --via-state")
	require.Equal(r.t, amended, r.repo.Tip("main"))

	got = r.handIn(append(command, "--via-state")...)
	require.Zero(r.t, got.code, "%s%s", got.out, got.err)
	require.Contains(r.t, got.out, "Completed")
}
