package submit

import (
	"context"
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// SignedInInbox returns the operations in a cluster's inbox that have a signature file. A reader may
// lack the right to list the inbox, and then gets none.
func SignedInInbox(ctx context.Context, store statefile.Store, cluster string) (signed []reconcile.QueuedOperation, err error) {
	files, _, err := statefile.ReadInbox(ctx, store, cluster)
	if errors.Is(err, statefile.ErrPermission) {
		return nil, nil
	}
	for _, file := range files {
		op, refusal := operation.Read(file.Key, file.Data)
		if refusal != nil || len(file.Signature) == 0 {
			continue
		}
		op.Raw = file.Data
		op.Source.File = file.Key
		signed = append(signed, reconcile.QueuedOperation{TalosOperation: op, From: "inbox"})
	}
	return signed, err
}

// unseenInInbox is [SignedInInbox] without the files that are known or must have expired. Nothing
// deletes those, and each would cost two requests.
func unseenInInbox(ctx context.Context, store statefile.Store, cluster string, known []reconcile.OperationStatus, now time.Time) ([]reconcile.QueuedOperation, error) {
	life, _ := operation.MaxLife(schema.OperationSpec{}, false)
	oldest := now.Add(-life - 24*time.Hour) // The day allows for the store's clock.
	return SignedInInbox(ctx, partlyListed{store, func(info statefile.ObjectInfo) bool {
		accepted := func(op reconcile.OperationStatus) bool {
			return op.Source == "inbox" && op.File == info.Key && !isRefused(op)
		}
		return info.Modified.After(oldest) && !slices.ContainsFunc(known, accepted)
	}}, cluster)
}

// partlyListed is a store whose listings have only the wanted objects.
type partlyListed struct {
	statefile.Store
	wanted func(statefile.ObjectInfo) bool
}

func (s partlyListed) List(ctx context.Context, prefix, after string, each func(statefile.ObjectInfo) error) error {
	return s.Store.List(ctx, prefix, after, func(info statefile.ObjectInfo) error {
		if !s.wanted(info) {
			return nil
		}
		return each(info)
	})
}
