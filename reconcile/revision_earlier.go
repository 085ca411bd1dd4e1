package reconcile

import "ichor.maesh.dev/schema"

// rollbackDepth bounds the search, which loads a fleet for each commit.
const rollbackDepth = 200

// earlierFleets yields the fleets of the signed commits, from the applied one backwards.
func (sr *selectedRevision) earlierFleets(yield func(*schema.Fleet) bool) {
	history := sr.commits
	for r := range history.Ancestors(sr.good.Revision, rollbackDepth) {
		if history.Unsigned(r, sr.clock.Now()) != "" {
			continue
		}
		if !yield(history.LoadToCompare(r).Fleet) { // A rollback sends only a config that the machine has run.
			return
		}
	}
}
