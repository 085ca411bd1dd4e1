package reconcile

import (
	"context"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// fleetForLostConfigs returns the fleet of the last successful commit while a machine has lost only its config.
// It returns nil otherwise, and if the history or Git has no such commit.
func (mo *machineObserver) fleetForLostConfigs(ctx context.Context, state *clusterstate.State, observed map[string]talos.Observation) (*schema.Fleet, error) {
	if !anyLostOnlyConfig(state, observed) {
		return nil, nil
	}
	entries, err := mo.secrets.readJournal(ctx)
	if err != nil {
		return nil, err
	}
	commit := status.LastSuccess(entries, clusterstate.Commit{}, "")
	if commit == nil {
		return nil, nil
	}
	if revision, err := mo.source.At(commit.Hash); err == nil {
		return mo.commits.LoadToCompare(revision).Fleet, nil
	}
	return nil, nil
}

func anyLostOnlyConfig(state *clusterstate.State, observed map[string]talos.Observation) bool {
	for name, o := range observed {
		if state != nil && core.LostOnlyConfig(state, name, core.Seen{Observation: o}) {
			return true
		}
	}
	return false
}
