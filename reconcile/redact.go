package reconcile

import (
	"context"
	"slices"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/redact"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// redactingStore removes secrets from the messages of every state and audit event that the agent
// writes. Decisions can therefore quote observed facts, which are not redacted.
type redactingStore struct {
	gate.StateStore
	scrubber *scrub.Scrubber
}

// Swap implements StateStore.
func (r redactingStore) Swap(ctx context.Context, change func(*clusterstate.State) error, events ...statefile.Event) error {
	events = slices.Clone(events)
	for n := range events {
		events[n].Message = r.scrubber.String(events[n].Message)
	}
	return r.StateStore.Swap(ctx, func(s *clusterstate.State) error {
		if err := change(s); err != nil {
			return err
		}
		redact.Messages(s, r.scrubber)
		return nil
	}, events...)
}
