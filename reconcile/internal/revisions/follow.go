package revisions

import (
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/relocation"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/schema"
)

// followed is the newest trusted revision. Its clusters may have been outside the roots before.
type followed struct {
	commit string
	// clusters has the ID and the file of each cluster.
	clusters []string
	tracker  *relocation.Tracker
}

// Follow makes Load find the clusters of head in earlier revisions, even if their directory has
// moved since. Call it before head is used: otherwise a cluster that head moves out of the roots is
// found there too.
func (h *History) Follow(head *gitsource.Revision, now time.Time) {
	if head == nil || slices.Contains(h.config.Roots, ".") {
		return
	}
	trusted, _ := h.NewestSigned(head, now)
	h.mu.Lock()
	defer h.mu.Unlock()
	if trusted == nil || trusted.Commit == h.followed.commit {
		return
	}
	fleet, _ := schema.Load(trusted.Tree, h.config.Roots, schema.Cached(&h.decoded)) // Validate reports the problems.
	clusters := xslices.Map(fleet.Clusters, func(c *schema.TalosCluster) string { return c.Spec.ID + c.Source.File })
	if !slices.Equal(clusters, h.followed.clusters) {
		clear(h.loaded)
		clear(h.verdicts)
		clear(h.changes)
	}
	h.followed = followed{trusted.Commit, clusters, relocation.Track(fleet, h.config.Roots)}
}

// read loads the documents of a revision. The caller holds h.mu.
func (h *History) read(revision *gitsource.Revision) *Contents {
	if h.followed.tracker == nil || revision.Commit == h.followed.commit {
		fleet, problems := schema.Load(revision.Tree, h.config.Roots, schema.Cached(&h.decoded))
		return NewContents(revision, fleet, problems)
	}
	earlier := h.followed.tracker.Load(revision, schema.Cached(&h.decoded))
	contents := NewContents(revision, earlier.Fleet, earlier.Problems)
	contents.outsideRoots = earlier.Moved
	return contents
}
