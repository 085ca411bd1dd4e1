package foreground

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestAfterDelivery_CommitDeletesAnOperation(t *testing.T) {
	const id, uuid = "1f3a9c0d2b4e6f78", "4c4c4544-0039-3510-8052-b4c04f4e3732"
	reboot := fleettest.NodeAction("w-1", uuid, "reboot")
	for name, test := range map[string]struct {
		deleted string
		want    error
	}{
		"reboot": {reboot, nil},
		// The rules count a machine as removed while Git has its removal, so deleting that is a change.
		"removal": {fleettest.NodeAction("w-1", uuid, "remove") + "    confirm: w-1\n", errNotPulled},
	} {
		t.Run(name, func(t *testing.T) {
			r := &Runner{Dir: t.TempDir()}
			git := func(args ...string) {
				options := []string{"-C", r.Dir, "-c", "user.name=Test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"}
				require.NoError(t, exec.CommandContext(t.Context(), "git", append(options, args...)...).Run())
			}
			add := func(file, text string) {
				require.NoError(t, os.WriteFile(filepath.Join(r.Dir, file), []byte(text), 0o600))
				git("add", file)
			}
			addOperation := func(name, body string, year int) {
				created := time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)
				add(name+".yaml", fleettest.Operation(name, "prod", id, created, created.Add(time.Hour), body))
				add(name+".yaml.sig", "signature")
			}
			git("init", "-q")
			add("cluster.yaml", fleettest.Cluster("prod", id, "10.0.0.10", 1))
			addOperation("old", test.deleted, 2020)
			git("commit", "-qm", "a cluster")
			planned, err := r.target(t.Context(), nil)
			require.NoError(t, err)

			git("rm", "-q", "old.yaml", "old.yaml.sig")
			addOperation("new", reboot, 2021)
			git("commit", "-qm", "an operation")
			delivered, err := r.afterDelivery(t.Context(), planned, submit.Receipt{})
			require.ErrorIs(t, err, test.want)
			require.Equal(t, test.want == nil, delivered.head.Commit != planned.head.Commit)
		})
	}
}
