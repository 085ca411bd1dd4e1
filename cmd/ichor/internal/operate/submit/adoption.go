package submit

import (
	"context"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// A new state skips the operation files that it finds, because they may have run before it existed.
// An adoption is signed before that state exists, so a copy in the state's own inbox shows that it
// was meant for this state and not for an earlier one.

// ownStateID returns the state's ID if this computer runs the operation, and "" if an agent does.
func (p *preparer) ownStateID() string {
	withoutAgent := p.Observe != nil || p.PreferApplied
	if !withoutAgent || p.store == nil {
		return ""
	}
	return objectstore.LocationHash(p.store)
}

// adoptsIntoNewState reports whether the request is an adoption that the next 'ichor apply' would skip.
func (p *preparer) adoptsIntoNewState() bool {
	if p.ownStateID() == "" || !p.request.Kind.IsAdoption() {
		return false
	}
	// An operation that awaits a review must not run before it is merged.
	if p.request.Branch != "" || p.request.Destination == Checkout {
		return false
	}
	return p.state == nil || p.state.OperationsFrom == ""
}

// InboxAdoptions returns the names of the adoptions that were signed for this state.
func InboxAdoptions(ctx context.Context, store objectstore.Store, cluster string, now time.Time) ([]string, error) {
	files, _, err := statefile.ReadInbox(ctx, store, cluster, operation.OldestRemembered(now))
	var names []string
	for _, file := range files {
		if op, refusal := operation.Read(file.Key, file.Data); refusal == nil && op.Spec.Kind.IsAdoption() {
			names = append(names, file.Name)
		}
	}
	return names, err
}
