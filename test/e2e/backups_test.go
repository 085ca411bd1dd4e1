package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/statetest"
)

// backupIs gives a condition on the backup "hourly".
func backupIs(what string, is func(*clusterstate.BackupState) bool) func(*clusterstate.State) error {
	return func(s *clusterstate.State) error {
		b := s.Backups["hourly"]
		if b == nil {
			return fmt.Errorf("nothing is remembered of the backup")
		}
		if !is(b) {
			return fmt.Errorf("the backup is not %s: %s: %s", what, readout.Of(b.Ready).Reason, statetest.Message(b.Ready))
		}
		return nil
	}
}

func TestTheAgentsOwnKeysServeOnlyTheDestinationThatItWasTold(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "127.0.77.1", 1, 0)
	a := w.startAgent("one")
	w.awaitState("the cluster Ready", ready) // a cluster whose backups can't be looked at is not begun
	w.files[clusterDir+"/backup.yaml"] = fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {s3: {endpoint: %q, region: %s, bucket: %s, prefix: backups/prod, addressing: path}}
`, w.bucket.Endpoint, s3gateway.Region, bucketName)
	w.push()
	refused := w.awaitState("the backup refused", backupIs("refused", func(b *clusterstate.BackupState) bool { return readout.Of(b.Ready).Reason == "CredentialsUnreadable" }))
	assert.Contains(t, statetest.Message(refused.Backups["hourly"].Ready), "start the agent with --backup-destination s3://fleet/backups/prod")
	assert.Zero(t, refused.Backups["hourly"].LastSuccess)
	_, code := a.stop(syscall.SIGTERM)
	require.Zero(t, code)

	// The state's own place is never one, and neither is a destination that is only beside the one that was told.
	got := w.once("state", "--backup-destination", "s3://fleet/state/backups")
	assert.Equal(t, 2, got.code)
	assert.Contains(t, got.err, "overlaps the state")
	beside := w.startAgent("one", "--backup-destination", "s3://fleet/backups/pro")
	beside.awaitSaying(0, "start the agent with --backup-destination s3://fleet/backups/prod")
	_, code = beside.stop(syscall.SIGTERM)
	require.Zero(t, code)

	// Forget the failed attempts, whose back-off lasts minutes.
	handle, err := statefile.OpenCluster(w.store(), statefile.Options{Name: "prod", Sealer: w.sealer(), WriterID: "test"})
	require.NoError(t, err)
	_, err = handle.TakeOver(t.Context())
	require.NoError(t, err)
	require.NoError(t, handle.Swap(t.Context(), func(s *clusterstate.State) error { s.Backups = nil; return nil }))
	told := w.startAgent("one", "--backup-destination", "s3://fleet/backups/prod")
	stored := w.awaitState("a snapshot stored", backupIs("stored", func(b *clusterstate.BackupState) bool { return readout.Of(b.Ready).Status && !b.LastSuccess.IsZero() }))
	require.Len(t, stored.Backups["hourly"].Snapshots, 1)
	w.writeFile("bundle.yaml", string(w.plain))
	list := w.ichor("backup", "list", "--bundle", w.path("bundle.yaml"), "--from", "s3://fleet/backups/prod", "--s3-endpoint", w.bucket.Endpoint,
		"--s3-credentials", w.path("s3.yaml"), "-o", "json")
	require.Zero(t, list.code, list.err)
	require.True(t, json.Valid([]byte(list.out)))
	assert.Contains(t, list.out, stored.Backups["hourly"].Snapshots[0].Name)

	// A running drill would delete its temporary files during the search.
	_, code = told.stop(syscall.SIGTERM)
	require.Zero(t, code)
	canaries := w.canaries()
	var found []string
	for path, content := range w.written() {
		if !strings.HasSuffix(path, "bundle.yaml") && !strings.HasSuffix(path, "s3.yaml") {
			found = append(found, findings(path, content, canaries)...)
		}
	}
	found = append(found, findings("what was printed", w.printed.String(), canaries)...)
	assert.Empty(t, found)
}
