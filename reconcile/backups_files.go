package reconcile

import (
	"context"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// commitHistory implements keeper.History for a worker's cluster.
type commitHistory struct {
	source  Source
	commits *revisions.History
	reports *reportBoard
}

func (h commitHistory) Descends(ctx context.Context, tip, ancestor string) (bool, error) {
	return h.source.Descends(ctx, tip, ancestor)
}

func (h commitHistory) LastSuccess() string { return h.reports.lastSuccessfulCommit() }

func (h commitHistory) Load(commit string) (*schema.Fleet, time.Time, error) {
	revision, err := h.source.At(commit)
	if err != nil {
		return nil, time.Time{}, err
	}
	return h.commits.Load(revision).Fleet, revision.Committed, nil
}

// managesAnyMachine reports whether a machine has shown in this pass that no other state has taken it over.
func managesAnyMachine(in *core.Input, state *clusterstate.State) bool {
	for name, seen := range in.Seen {
		record := state.Machines[name]
		if record == nil || !record.Managed {
			continue
		}
		if seen.Config.Owner != "" && core.Marked(in, record, seen.Config.Owner) {
			return true
		}
	}
	return false
}
