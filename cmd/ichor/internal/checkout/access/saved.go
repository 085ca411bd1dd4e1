package access

import (
	"io/fs"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
)

// Scope is the part of a repository that a command was asked about.
type Scope struct {
	// Paths are the saved directories of the fleet. Clusters is empty if the command is about all.
	Paths, Clusters []string
}

// Fleets finds the fleet of each cluster in one tree. It decodes only what it is asked for, and that
// once. It is safe for concurrent use.
type Fleets struct {
	scope                        Scope
	outline, named, saved, whole func() (*schema.Fleet, []schema.Problem)
}

// decoded lets the commits of a checkout share the files that they have in common.
type decoded struct{ outline, named, saved, whole schema.LoadCache }

// FleetsIn returns the fleets of a tree.
func FleetsIn(tree fs.FS, scope Scope) Fleets { return fleetsIn(tree, scope, &decoded{}) }

func fleetsIn(tree fs.FS, scope Scope, caches *decoded) Fleets {
	load := func(paths []string, options ...schema.LoadOption) func() (*schema.Fleet, []schema.Problem) {
		return sync.OnceValues(func() (*schema.Fleet, []schema.Problem) { return LoadFleet(tree, paths, options...) })
	}
	paths := relocation.Existing(tree, scope.Paths)
	f := Fleets{scope: scope}
	f.outline = load(paths, schema.Cached(&caches.outline), schema.Mentioning(scope.Clusters...), schema.OnlyFiles(func(file string) bool {
		isSigned := filecache.ID(tree, file+operation.SignatureSuffix) != ""
		return isSigned || slices.ContainsFunc(scope.Clusters, func(name string) bool { return strings.Contains(file, name) })
	}))
	f.named = load(paths, schema.Cached(&caches.named), schema.Mentioning(scope.Clusters...))
	f.saved = load(paths, schema.Cached(&caches.saved))
	f.whole = f.saved
	if len(paths) > 0 && !slices.Contains(paths, ".") {
		f.whole = load(nil, schema.Cached(&caches.whole))
	}
	return f
}

// Outline is [Fleets.Of] for a caller that needs only the TalosCluster and, of a commit, its signed
// operations. That document is usually in a path with the cluster's name, and then no other is read.
func (f Fleets) Outline(cluster string) (*schema.Fleet, []schema.Problem) {
	if slices.Contains(f.scope.Clusters, cluster) {
		if fleet, _ := f.outline(); fleet.Cluster(cluster) != nil {
			return fleet, nil
		}
	}
	return f.Of(cluster)
}

// Of returns a fleet with all documents of a cluster, and of the cluster that it waits for. If the
// saved paths lack the cluster, it reads the whole tree, which may hold a second fleet. An empty name
// asks for every cluster. There are problems only if the scope does not name the cluster, or if that is invalid.
func (f Fleets) Of(cluster string) (*schema.Fleet, []schema.Problem) {
	if slices.Contains(f.scope.Clusters, cluster) {
		fleet, _ := f.named()
		if c := fleet.Cluster(cluster); c != nil && c.Spec.Rollout.After == nil {
			return fleet, nil
		}
	}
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
