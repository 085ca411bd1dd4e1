package revisions

import (
	"iter"

	"ichor.maesh.dev/gitsource"
)

// Ancestors yields head and up to limit commits of its first-parent line, and in turn with them as many merged ones.
// After 'git pull', the commit that a cluster was on is the second parent of a merge.
func (h *History) Ancestors(head *gitsource.Revision, limit int) iter.Seq[*gitsource.Revision] {
	return func(yield func(*gitsource.Revision) bool) {
		seen := map[string]bool{}
		visit := func(r *gitsource.Revision) bool {
			known := seen[r.Commit]
			seen[r.Commit] = true
			return known || yield(r)
		}
		var merged []string
		line := head
		for range limit {
			if line != nil {
				if !visit(line) {
					return
				}
				parents := line.Parents
				line = nil
				if len(parents) > 0 {
					line, _ = h.config.Source.At(parents[0]) // A shallow clone ends here.
					merged = append(merged, parents[1:]...)
				}
			}
			for len(merged) > 0 && seen[merged[0]] {
				merged = merged[1:]
			}
			if len(merged) == 0 {
				continue
			}
			r, err := h.config.Source.At(merged[0])
			merged = merged[1:]
			if err != nil {
				continue
			}
			if !visit(r) {
				return
			}
			merged = append(merged, r.Parents...)
		}
	}
}
