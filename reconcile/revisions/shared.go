package revisions

import (
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"ichor.maesh.dev/schema"
)

// MachineFiles returns the sorted files that a cluster's documents name for its machines, such as patches
// and schematics. fleet may be nil.
func MachineFiles(fleet *schema.Fleet, cluster string) []string {
	if fleet == nil || fleet.Cluster(cluster) == nil {
		return nil
	}
	object := fleet.Cluster(cluster)
	files := slices.Clone(fleet.References(object.Source.File))
	for _, m := range fleet.MachinesOf(cluster) {
		files = append(files, fleet.References(m.Source.File)...)
	}
	folder := path.Dir(object.Source.File)
	bundles := []string{path.Join(folder, object.Spec.Secrets.File), path.Join(folder, object.Spec.NextSecrets().File)}
	slices.Sort(files)
	return slices.DeleteFunc(slices.Compact(files), func(file string) bool { return slices.Contains(bundles, file) })
}

// FileDigests returns the digest of each of a cluster's MachineFiles. They do not depend on the kind of the tree,
// because agents compare them across clones.
func FileDigests(fleet *schema.Fleet, cluster string) map[string]string {
	digests := map[string]string{}
	for _, file := range MachineFiles(fleet, cluster) {
		_, data, _ := fleet.ReadRef("", schema.FileRef{File: file}) // Validation refuses a commit that lacks the file.
		digests[file] = fmt.Sprintf("%.12x", sha256.Sum256(data))
	}
	return digests
}

// SharedChanges returns the new digests of the files that have changed for a cluster, and that the cluster in its
// spec.rollout.after uses too. A file that both have dropped has the digest "". If before is nil, every file is new.
//
// The files in waiting stay shared, so that taking a failed patch out of the first cluster does not release it here.
func SharedChanges(before, after *schema.Fleet, cluster string, waiting []string) map[string]string {
	upstream := after.Cluster(cluster).Spec.Rollout.After.Cluster
	used, uses := MachineFiles(before, upstream), MachineFiles(after, upstream)
	was, is := FileDigests(before, cluster), FileDigests(after, cluster)
	changes := map[string]string{}
	for file, digest := range is {
		shared := slices.Contains(uses, file) || slices.Contains(waiting, file)
		if shared && digest != was[file] {
			changes[file] = digest
		}
	}
	for file := range was {
		shared := slices.Contains(used, file) || slices.Contains(waiting, file)
		if shared && is[file] == "" && !slices.Contains(uses, file) {
			changes[file] = ""
		}
	}
	return changes
}
