package reconcile

import (
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// rollbackDepth bounds the search, which loads a fleet for each commit.
const rollbackDepth = 200

// earlierFleets yields the fleets of the signed commits, from the applied one backwards.
func (w *worker) earlierFleets(yield func(*schema.Fleet) bool) {
	history, depth := w.agent.history, 0
	// An error means that the history has ended.
	_, _ = history.Find(w.good.Revision, func(r *gitsource.Revision) bool {
		if depth++; depth > rollbackDepth {
			return true
		}
		if history.Unsigned(r, w.agent.clock.Now()) != "" {
			return false
		}
		return !yield(history.LoadToCompare(r).Fleet) // A rollback sends only a config that the machine has run.
	})
}

// configFor renders the config that an action sends.
func (w *worker) configFor(m *schema.TalosMachine, action Action, seen Seen) (*talos.Rendered, error) {
	if p := w.compare.previous[action.Machine]; seen.Previous != nil && p.digest == action.Digest {
		return p.compare.Desired(p.machine, seen.Observation)
	}
	return w.compare.Desired(m, seen.Observation)
}
