package revisions

import (
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/gitsource"
)

// ManagesOthers reports whether a commit may upgrade another cluster than the named one, or change a
// setting such as its pause. A remedy for the named cluster must not undo that.
func (h *History) ManagesOthers(cluster string, parent, commit *gitsource.Revision) bool {
	before, after := h.LoadToCompare(parent), h.LoadToCompare(commit)
	for _, name := range slices.Concat(before.Names(), after.Names()) {
		if name == cluster {
			continue
		}
		if change := after.ChangeSince(before, name); change.Upgrades() || len(change.Management) > 0 {
			return true
		}
	}
	if slices.Contains(h.config.Roots, ".") {
		return false
	}
	// The documents outside the roots are not read, so any of them may be another agent's cluster.
	changed, err := ChangedFiles(parent, commit)
	own := after.ChangeSince(before, cluster).Files
	return err != nil || slices.ContainsFunc(changed, func(file string) bool {
		isYAML := path.Ext(file) == ".yaml" || path.Ext(file) == ".yml"
		return isYAML && !h.isInRoots(file) && !slices.Contains(own, file)
	})
}

func (h *History) isInRoots(file string) bool {
	return slices.ContainsFunc(h.config.Roots, func(root string) bool { return strings.HasPrefix(file+"/", path.Clean(root)+"/") })
}
