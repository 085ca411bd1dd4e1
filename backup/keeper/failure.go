package keeper

import (
	"errors"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// textLimit bounds a sentence in the state, in bytes.
const textLimit = 1500

// problem is an error with the reason that the status gives.
type problem struct {
	reason string
	err    error
}

func (p *problem) Error() string { return p.err.Error() }
func (p *problem) Unwrap() error { return p.err }

// ofMember, ofStore and ofSpool say which part failed, and why.
func ofMember(err error) *problem {
	return &problem{"Failed", fmt.Errorf("member: %w; the backup will be retried", err)}
}

func ofSpool(err error) *problem { return &problem{"Failed", err} }

func ofStore(err error) *problem {
	var forged *statefile.StateForgedError
	var behind *backup.ClockBehindError
	var known *problem
	switch {
	case errors.As(err, &known):
		return known
	case errors.As(err, &forged):
		return &problem{"IndexForged", fmt.Errorf("store: %w; snapshots and pruning are stopped until you restore "+
			"the newest authentic etcd-index.json", err)}
	case errors.As(err, &behind):
		return &problem{"ClockBehind", fmt.Errorf("store: %w", err)}
	case errors.Is(err, objectstore.ErrPermission):
		return &problem{"DestinationUnusable", fmt.Errorf("store: %w; correct the credentials, or grant them read, "+
			"write and list permissions", err)}
	case errors.Is(err, objectstore.ErrUnavailable), errors.Is(err, objectstore.ErrUnacknowledged):
		return &problem{"Failed", fmt.Errorf("store: %w; the backup will be retried", err)}
	}
	return &problem{"Failed", fmt.Errorf("store: %w", err)}
}
