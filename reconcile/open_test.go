package reconcile

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/fleettest"
)

// No outside program can make a scrubber.
func TestNew_HidesSecretsWithoutAScrubber(t *testing.T) {
	key, bundle := fleettest.NewKey(), fleettest.Bundle()
	var logged strings.Builder
	w := newWorker(New(Config{Log: slog.New(slog.NewTextHandler(&logged, nil)),
		Identities: func() (*sealed.Identities, error) { return key.Identities, nil },
		OpenState:  func(string, *secretbundle.Bundle) (gate.StateStore, error) { return nil, nil },
	}), "prod")
	fleet, problems := schema.Load(fstest.MapFS{
		"cluster.yaml": {Data: []byte(fleettest.Cluster("prod", fleettest.ID(bundle), "10.0.0.1", 1))},
		"secrets.age":  {Data: []byte(key.EncryptBundle(bundle))},
	}, []string{"."})
	require.Empty(t, problems)
	require.NoError(t, w.secrets.open(revisions.NewContents(&gitsource.Revision{}, fleet, nil)))

	secret := bundle.SealingMaterial().ClusterSecret
	w.log.Warn("call failed", "problem", "the node said "+secret)
	require.Contains(t, logged.String(), "the node said")
	require.NotContains(t, logged.String(), secret)
}

func TestOpen_HidesTheKeysAndHoldsTheStateUntilClose(t *testing.T) {
	const secret = "made-up-secret-access-key-0123456789"
	dir := t.TempDir()
	var logged strings.Builder
	options := Options{Repository: filepath.Join(dir, "fleet"), State: fileurl.Native.URL(filepath.Join(dir, "state")), Cache: filepath.Join(dir, "cache"),
		Log: slog.New(slog.NewTextHandler(&logged, nil))}
	options.Setup.Backend.Credentials = filepath.Join(dir, "keys")
	require.NoError(t, os.WriteFile(options.Setup.Backend.Credentials, []byte("{accessKeyID: id, secretAccessKey: "+secret+"}"), 0o600))
	agent, err := Open(t.Context(), options)
	require.NoError(t, err)
	agent.log.Warn("backup failed", "problem", "the server said "+secret)
	require.Contains(t, logged.String(), "the server said")
	require.NotContains(t, logged.String(), secret)

	_, err = Open(t.Context(), options)
	require.ErrorIs(t, err, objectstore.ErrFolderInUse)
	require.NoError(t, agent.Close())
	next, err := Open(t.Context(), options)
	require.NoError(t, err)
	require.NoError(t, next.Close())
}

func TestOpen_StaysOnOneBranchOfACheckout(t *testing.T) {
	dir, checkout := t.TempDir(), t.TempDir()
	git := func(args ...string) {
		command := exec.Command("git", append([]string{"-C", checkout, "-c", "user.name=a", "-c", "user.email=a@example.com"}, args...)...)
		command.Env = []string{"PATH=" + os.Getenv("PATH")}
		out, err := command.CombinedOutput()
		require.NoError(t, err, string(out))
	}
	options := Options{Repository: checkout, State: fileurl.Native.URL(filepath.Join(dir, "state")), Cache: filepath.Join(dir, "cache"),
		Log: slog.New(slog.DiscardHandler)}
	watched := func() string {
		agent, err := Open(t.Context(), options)
		require.NoError(t, err)
		defer func() { require.NoError(t, agent.Close()) }()
		agent.pollOnce(t.Context())
		branch := agent.branch.described.Load()
		require.True(t, branch.Checkout, "remedies must not ask for a push")
		return branch.Commits[0].Subject
	}
	git("init", "--initial-branch=main")
	git("commit", "--allow-empty", "-m", "reviewed")
	require.Equal(t, "reviewed", watched())

	git("switch", "--create", "draft")
	git("commit", "--allow-empty", "-m", "unfinished")
	require.Equal(t, "reviewed", watched())

	options.Branch = "draft"
	require.Equal(t, "unfinished", watched())
}
