package access

import (
	"io/fs"
	"sync"

	"ichor.maesh.dev/internal/fleet/relocation"
	"ichor.maesh.dev/schema"
)

// Fleets finds the fleet of each cluster in one commit. It decodes the files at most once, and is
// safe for concurrent use.
type Fleets struct {
	saved, whole func() (*schema.Fleet, []schema.Problem)
}

// FleetsIn returns the fleets of a tree, given the user's saved paths.
func FleetsIn(tree fs.FS, saved []string) Fleets {
	load := func(paths []string) func() (*schema.Fleet, []schema.Problem) {
		return sync.OnceValues(func() (*schema.Fleet, []schema.Problem) { return LoadFleet(tree, paths) })
	}
	f := Fleets{whole: load(nil)}
	f.saved = f.whole
	if paths := relocation.Existing(tree, saved); len(paths) > 0 {
		f.saved = load(paths)
	}
	return f
}

// Of returns the fleet under the saved paths if that has the cluster, or any cluster for an empty
// name. Otherwise it reads the whole tree, which may hold a second fleet.
func (f Fleets) Of(cluster string) (*schema.Fleet, []schema.Problem) {
	fleet, problems := f.saved()
	found := len(fleet.Clusters) > 0
	if cluster != "" {
		found = fleet.ClusterFor("", cluster) == cluster
	}
	if found {
		return fleet, problems
	}
	return f.whole()
}
