package foreground

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/fleettest"
)

// rebootingHost plans for as long as it may, as it does while a machine reboots.
type rebootingHost struct {
	Host
	state   string
	planned bool
}

func (*rebootingHost) PrepareState() error { return nil }

func (h *rebootingHost) OpenState(context.Context, *scrub.Scrubber) (objectstore.Store, error) {
	return objectstore.OpenFolder(h.state, objectstore.FolderOptions{})
}

func (*rebootingHost) Status(context.Context, string) (status.ClusterStatus, error) {
	return status.ClusterStatus{}, objectstore.ErrNotFound
}

func (h *rebootingHost) Plan(ctx context.Context, _ PlanRequest) (*plan.Report, error) {
	h.planned = true
	if _, limited := ctx.Deadline(); limited {
		<-ctx.Done()
	}
	return &plan.Report{}, nil
}

func TestApply_TimeoutCoversPlanning(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1)), 0o600))
	for _, args := range [][]string{{"init", "-q"}, {"add", "-A"}, {"commit", "-qm", "a cluster"}} {
		options := []string{"-C", dir, "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
		require.NoError(t, exec.CommandContext(t.Context(), "git", append(options, args...)...).Run())
	}
	host := &rebootingHost{state: t.TempDir()}
	r := &Runner{Console: Console{Out: io.Discard, Err: io.Discard, Clock: clock.RealClock{}}, Host: host, Dir: dir, Yes: true, Timeout: 3 * time.Second}
	err := r.Apply(t.Context(), nil)
	require.ErrorAs(t, err, new(*WaitError), "only that error exits 3")
	require.EqualError(t, err, "--timeout 3s passed before the work had an outcome")
	require.True(t, host.planned)
}
