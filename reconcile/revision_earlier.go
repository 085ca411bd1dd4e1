package reconcile

import (
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
)

// rollbackDepth bounds the search, which loads a fleet for each commit.
const rollbackDepth = 200

// earlierFleets yields the fleets of the signed commits, from the applied one backwards.
func (sr *selectedRevision) earlierFleets(yield func(*schema.Fleet) bool) {
	history, depth := sr.agent.history, 0
	// An error means that the history has ended.
	_, _ = history.Find(sr.good.Revision, func(r *gitsource.Revision) bool {
		if depth++; depth > rollbackDepth {
			return true
		}
		if history.Unsigned(r, sr.agent.clock.Now()) != "" {
			return false
		}
		return !yield(history.LoadToCompare(r).Fleet) // A rollback sends only a config that the machine has run.
	})
}
