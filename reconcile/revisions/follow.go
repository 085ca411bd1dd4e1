package revisions

import (
	"slices"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
)

// followed is the newest trusted revision. Its clusters may have been outside the roots before.
type followed struct {
	commit string
	// clusters has the ID and the file of each cluster.
	clusters []string
	tracker  *relocation.Tracker
}

// Follow makes LoadToCompare find the clusters of head in earlier revisions, even if their directory
// has moved since. Call it before head is validated.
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
		h.relocated = map[string]*Contents{}
		clear(h.verdicts)
		clear(h.changes)
	}
	h.followed = followed{trusted.Commit, clusters, relocation.Track(fleet, h.config.Roots)}
}

// LoadToCompare is like Load, but also finds the followed clusters where a revision has them outside
// the roots. Other people may own those files, so they are only compared with, and never applied.
func (h *History) LoadToCompare(revision *gitsource.Revision) *Contents {
	contents := h.Load(revision)
	h.mu.Lock()
	defer h.mu.Unlock()
	tracker := h.followed.tracker
	if revision == nil || tracker == nil || !tracker.Lacks(contents.Fleet) {
		return contents
	}
	if h.relocated[revision.Commit] == nil {
		if len(h.relocated) >= maxLoaded {
			clear(h.relocated)
		}
		earlier := tracker.Load(revision, schema.Cached(&h.decoded))
		h.relocated[revision.Commit] = NewContents(revision, earlier.Fleet, earlier.Problems)
	}
	return h.relocated[revision.Commit]
}
