package reconcile

import (
	"io/fs"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/support/fleettest"
)

// unreadableApps is a tree in which the directory apps stops a load.
type unreadableApps struct{ fstest.MapFS }

func (t unreadableApps) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == "apps" {
		return nil, fs.ErrPermission
	}
	return t.MapFS.ReadDir(name)
}

// pathsCheckout reads the same directories of every commit.
type pathsCheckout struct {
	Checkout
	paths []string
}

func (c pathsCheckout) FleetAt(revision *gitsource.Revision, _ string) (*schema.Fleet, []schema.Problem) {
	return schema.Load(revision.Tree, c.paths)
}

func TestNewObserver_DeniesNoClusterThatItCannotRead(t *testing.T) {
	revision := &gitsource.Revision{Commit: "c0ffee", Tree: unreadableApps{fstest.MapFS{
		"apps/app.yaml":     {},
		"infra/prod.yaml":   {Data: []byte(fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1))},
		"infra/secrets.age": {},
	}}}
	config := Config{Log: slog.New(slog.DiscardHandler)}
	agent, err := newObserver(config, pathsCheckout{paths: []string{"infra"}}, revision, "prod")
	require.NoError(t, err)
	require.False(t, agent.history.Load(revision).Fleet.Incomplete)

	_, err = newObserver(config, pathsCheckout{paths: []string{"."}}, revision, "lab")
	require.ErrorIs(t, err, ErrIncompleteFleet)
}
