package reconcile

import (
	"io/fs"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/testing/fleettest"
)

// unreadableApps is a tree in which the directory apps stops a load.
type unreadableApps struct{ fstest.MapFS }

func (t unreadableApps) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == "apps" {
		return nil, fs.ErrPermission
	}
	return t.MapFS.ReadDir(name)
}

func TestNewObserver_ReadsTheSavedPaths(t *testing.T) {
	revision := &gitsource.Revision{Commit: "c0ffee", Tree: unreadableApps{fstest.MapFS{
		"apps/app.yaml":     {},
		"infra/prod.yaml":   {Data: []byte(fleettest.Cluster("prod", "1f3a9c0d2b4e6f78", "10.0.0.10", 1))},
		"infra/secrets.age": {},
	}}}
	config := Config{Paths: []string{"infra"}, Log: slog.New(slog.DiscardHandler)}
	agent, err := newObserver(config, revision, "prod")
	require.NoError(t, err)
	require.False(t, agent.history.Load(revision).Fleet.Incomplete)

	_, err = newObserver(config, revision, "lab")
	require.ErrorIs(t, err, ErrIncompleteFleet)
}
