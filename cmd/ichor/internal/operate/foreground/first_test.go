package foreground

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/test/support/fleettest"
)

type storedStatus struct {
	Host
	status status.ClusterStatus
}

func (h storedStatus) Status(context.Context, string) (status.ClusterStatus, error) {
	return h.status, nil
}

func TestInterruptedRestore(t *testing.T) {
	dir := t.TempDir()
	git := func(args ...string) string {
		options := []string{"-C", dir, "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
		out, err := exec.CommandContext(t.Context(), "git", append(options, args...)...).Output()
		require.NoError(t, err)
		return strings.TrimSpace(string(out))
	}
	commit := func(text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "cluster.yaml"), []byte(text), 0o600))
		git("add", "-A")
		git("commit", "-qm", "change")
		return git("rev-parse", "HEAD")
	}
	continues := func(applied, recovery string) bool {
		status := status.ClusterStatus{Operations: []status.OperationStatus{{Phase: "Running", WayOut: recovery}}}
		status.Revision.Applied = applied
		return (&Runner{Dir: dir, Host: storedStatus{status: status}}).interruptedRestore(t.Context(), "prod", "") != nil
	}
	git("init", "-q")
	cluster := fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1)
	applied := commit(cluster)

	commit(cluster + "  typo: [")
	require.True(t, continues(applied, "a command"))
	require.False(t, continues(applied, ""), "it has changed nothing yet")
	require.False(t, continues(strings.Repeat("a", 40), "a command"), "only a run of HEAD can continue it")
	commit(cluster + "  mode: observe\n")
	require.False(t, continues(applied, "a command"))
}
