package relocation

import (
	"bytes"
	"io/fs"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// repository holds all documents of a commit, which may belong to several fleets.
type repository struct {
	fleet    *schema.Fleet
	problems []schema.Problem
}

func readRepository(tree fs.FS, cache *schema.LoadCache) *repository {
	fleet, problems := schema.Load(tree, []string{"."}, schema.Cached(cache))
	return &repository{fleet, problems}
}

// declaration is where a commit declares a cluster.
type declaration struct{ name, id, file string }

func declarationOf(cluster *schema.TalosCluster) declaration {
	return declaration{cluster.Metadata.Name, cluster.Spec.ID, cluster.Source.File}
}

// find returns the declaration that has a cluster's ID. Of several, it prefers that with its name.
func (r *repository) find(cluster *schema.TalosCluster) (declaration, bool) {
	same := xslices.Filter(r.fleet.Clusters, func(c *schema.TalosCluster) bool { return c.Spec.ID == cluster.Spec.ID })
	for _, c := range same {
		if c.Metadata.Name == cluster.Metadata.Name {
			return declarationOf(c), true
		}
	}
	if len(same) > 0 {
		return declarationOf(same[0]), true
	}
	// A document that does not decode still has the ID in its text.
	for _, p := range r.problems {
		if p.Kind != "" && p.Kind != schema.KindCluster {
			continue
		}
		text, _ := boundedfile.ReadFS(r.fleet.Tree, p.File)
		if bytes.Contains(text, []byte(schema.KindCluster)) && bytes.Contains(text, []byte(cluster.Spec.ID)) {
			return declaration{cluster.Metadata.Name, cluster.Spec.ID, p.File}, true
		}
	}
	return declaration{}, false
}

// filesOf returns the files in directory with a cluster's documents. It adds those elsewhere whose
// machine or operation is in later. The rest may be outside the part that later was loaded from.
func (r *repository) filesOf(cluster declaration, directory string, later *schema.Fleet) []string {
	files := []string{cluster.file}
	add := func(file string, kept bool) {
		if kept || within(directory, file) {
			files = append(files, file)
		}
	}
	for _, m := range r.fleet.MachinesOf(cluster.name) {
		same := func(other *schema.TalosMachine) bool { return m.Spec.UUID != "" && other.Spec.UUID == m.Spec.UUID }
		add(m.Source.File, slices.ContainsFunc(later.Machines, same))
	}
	for _, op := range r.fleet.Operations {
		same := func(other *schema.TalosOperation) bool { return other.Metadata.Name == op.Metadata.Name }
		if op.Spec.ClusterRef.ID == cluster.id {
			add(op.Source.File, slices.ContainsFunc(later.Operations, same))
		}
	}
	for _, b := range r.fleet.Backups {
		if b.Spec.ClusterRef.Name == cluster.name {
			add(b.Source.File, false)
		}
	}
	for _, p := range r.problems {
		if p.Cluster == cluster.name {
			add(p.File, false)
		}
	}
	return files
}

func within(directory, file string) bool {
	return directory == "." || file == directory || strings.HasPrefix(file, directory+"/")
}
