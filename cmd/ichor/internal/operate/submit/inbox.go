package submit

import (
	"context"
	"errors"
	"slices"
	"time"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// ListInbox lists a cluster's inbox. A reader may lack the right to do so, and then gets an empty one.
func ListInbox(ctx context.Context, store objectstore.Store, cluster string) (*statefile.Inbox, error) {
	inbox, err := statefile.ListInbox(ctx, store, cluster)
	if errors.Is(err, objectstore.ErrPermission) {
		return &statefile.Inbox{}, nil
	}
	return inbox, err
}

// SignedIn returns the operations among the wanted files of an inbox that have a signature file.
func SignedIn(ctx context.Context, inbox *statefile.Inbox, wanted func(statefile.InboxFile) bool) (signed []status.QueuedOperation, err error) {
	files, _, err := inbox.Read(ctx, wanted)
	if errors.Is(err, objectstore.ErrPermission) {
		return nil, nil
	}
	for _, file := range files {
		op, refusal := operation.Read(file.Key, file.Data)
		if refusal != nil || len(file.Signature) == 0 {
			continue
		}
		op.Raw = file.Data
		op.Source.File = file.Key
		signed = append(signed, status.QueuedOperation{TalosOperation: op, From: "inbox"})
	}
	return signed, err
}

// MayWait selects the files of an inbox that may still start, and that are not among the accepted operations.
func MayWait(known []status.OperationStatus, now time.Time) func(statefile.InboxFile) bool {
	return func(file statefile.InboxFile) bool {
		accepted := func(op status.OperationStatus) bool {
			return op.Source == "inbox" && op.File == file.Key && !isRefused(op)
		}
		return file.Modified.After(operation.OldestRunnable(now)) && !slices.ContainsFunc(known, accepted)
	}
}
