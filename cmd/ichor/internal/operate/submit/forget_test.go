package submit

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/gittest"
	"ichor.maesh.dev/validate"
)

func (f *fixture) git(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("git", append([]string{"-C", f.options.Repo}, args...)...).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// operationsAt returns the names of the operations in a revision of the checkout, as Git lists them.
func (f *fixture) operationsAt(t *testing.T, revision string) (names []string) {
	t.Helper()
	files := strings.Fields(f.git(t, "ls-tree", "--name-only", revision+":operations"))
	for _, file := range files {
		if name, is := strings.CutSuffix(file, ".yaml"); is {
			names = append(names, name)
		}
	}
	require.Len(t, files, 2*len(names), "each operation has its signature, and no other remains")
	return names
}

// withOldOperations commits operations of January and November 2020, and returns a request of that December.
func withOldOperations(t *testing.T, policy string) (*fixture, Request) {
	f := newFixture(t)
	files := gittest.Files{}
	add := func(day string, request Request) *runop.Draft {
		request.At, _ = time.Parse(time.DateOnly, day)
		draft := f.prepare(t, request).Draft
		files[draft.Path] = string(draft.Data)
		files[draft.Path+".sig"] = "signature of " + draft.Path
		return draft
	}
	add("2020-01-01", nodeRequest(schema.ActionReboot, "w-1"))
	add("2020-01-02", nodeRequest(schema.ActionUpgrade, "w-1"))
	removal := add("2020-01-03", nodeRequest(schema.ActionRemove, "w-1"))
	add("2020-11-20", nodeRequest(schema.ActionReboot, "cp-1"))
	f.server.Commit(files)
	add("2020-01-04", Request{Request: runop.Request{Kind: schema.OperationCancel, Target: removal.Operation.Metadata.Name}})
	files["fleet.yaml"] = strings.Replace(fleet, "v1.13.6", "v1.13.7", 1) + policy
	f.server.Commit(files)
	f.git(t, "pull")
	return f, Request{Request: runop.Request{Kind: schema.OperationEtcdBackup}, At: time.Date(2020, 12, 1, 0, 0, 0, 0, time.UTC)}
}

var stayingOperations = []string{
	"20200103-remove-w-1", "20200104-cancel-20200103-remove-w-1", "20201120-reboot-cp-1", "20201201-etcd-backup-hourly",
}

func TestSubmit_DeletesForgottenOperations(t *testing.T) {
	for name, destination := range map[string]Destination{"git": Git, "local": Local} {
		t.Run(name, func(t *testing.T) {
			f, backup := withOldOperations(t, "")
			backup.Destination = destination
			f.submit(t, backup)
			f.git(t, "pull", "--ff-only")
			require.Equal(t, stayingOperations, f.operationsAt(t, "HEAD"))
			require.Empty(t, f.git(t, "status", "--porcelain"))

			// The revert restores an upgrade to an image that Git no longer declares.
			before, _ := schema.Load(os.DirFS(f.options.Repo), []string{"."})
			f.git(t, "revert", "--no-edit", "HEAD")
			after, _ := schema.Load(os.DirFS(f.options.Repo), []string{"."})
			require.Len(t, after.Operations, 5)
			engine, err := rules()
			require.NoError(t, err)
			for _, finding := range append(engine.Check(before, after), validate.CheckOperations(before, after, nil, backup.At).Findings...) {
				require.NotEqual(t, schema.KindOperation, finding.Kind, finding)
			}
		})
	}
}

func TestSubmit_KeepsOldOperations(t *testing.T) {
	const policy = `---
apiVersion: ichor.maesh.dev/v1alpha1
kind: Policy
metadata: {name: archive}
spec: {rules: [{name: keep, scope: cluster, expr: "operations.size() >= oldOperations.size()", message: "'keep them'"}]}
`
	t.Run("that a policy requires", func(t *testing.T) {
		f, backup := withOldOperations(t, policy)
		f.submit(t, backup)
		require.Len(t, f.operationsAt(t, f.server.Tip("main")), 6)
	})
	t.Run("on a review branch", func(t *testing.T) {
		f, backup := withOldOperations(t, "")
		backup.Branch = "review"
		f.submit(t, backup)
		require.Len(t, f.operationsAt(t, f.server.Tip("review")), 6)
	})
	t.Run("that the user has edited", func(t *testing.T) {
		f, backup := withOldOperations(t, "")
		backup.Destination = Local
		require.NoError(t, os.WriteFile(filepath.Join(f.options.Repo, "operations", "20200101-reboot-w-1.yaml"), []byte("edited"), 0o600))
		f.submit(t, backup)
		require.Len(t, f.operationsAt(t, "HEAD"), 6)
		require.Equal(t, " M operations/20200101-reboot-w-1.yaml\n", f.git(t, "status", "--porcelain"))
	})
	t.Run("if the commit fails", func(t *testing.T) {
		f, backup := withOldOperations(t, "")
		backup.Destination = Local
		f.git(t, "config", "commit.gpgSign", "true")
		f.git(t, "config", "gpg.program", "no-such-program")
		_, err := Submit(t.Context(), f.prepare(t, backup), signed)
		require.ErrorContains(t, err, "nothing is queued")
		require.Empty(t, f.git(t, "status", "--porcelain"))
	})
}

func TestForgettable_DistrustsAClockThatIsAhead(t *testing.T) {
	pending := &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: "pending"}}
	pending.Source.File = "operations/pending.yaml"
	pending.Spec = schema.OperationSpec{Kind: schema.OperationEtcdBackup, ExpiresAt: tenOClock.Add(time.Hour)}
	added := &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: "added"}, Spec: schema.OperationSpec{Kind: schema.OperationEtcdBackup}}
	nextYear := tenOClock.AddDate(1, 0, 0)
	for lastCommit, want := range map[time.Time]int{tenOClock: 0, nextYear: 1} {
		require.Len(t, forgettable([]*schema.TalosOperation{pending}, added, "operations", nextYear, lastCommit), want, fmt.Sprint(lastCommit))
	}
}
