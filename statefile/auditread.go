package statefile

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/statefile/objectstore"
)

// auditLog reads the audit log of one cluster. Without a sealer, it checks no MAC.
type auditLog struct {
	store   objectstore.Store
	sealer  *Sealer
	cluster string
}

// foundEvent is what the log has under a number.
type foundEvent struct {
	sequence uint64
	// event is nil if the object is missing or cannot be trusted, and problem says why.
	event   *Event
	hash    string
	problem error
}

// sequenceOfKey returns the number in the key of an event, and reports whether it is such a key.
func (l auditLog) sequenceOfKey(key string) (uint64, bool) {
	digits := strings.TrimSuffix(strings.TrimPrefix(key, l.cluster+"/audit/"), ".json")
	sequence, err := strconv.ParseUint(digits, 10, 64)
	return sequence, err == nil && key == auditKey(l.cluster, sequence)
}

// readAll reads events in parallel, and returns them in the given order. It stops at the first failure of the store.
func (l auditLog) readAll(ctx context.Context, sequences []uint64) ([]foundEvent, error) {
	return parallel.Map(ctx, objectstore.AtOnce, sequences, func(ctx context.Context, sequence uint64) (foundEvent, error) {
		if err := ctx.Err(); err != nil { // A store that does not answer is not asked for each of the others.
			return foundEvent{}, err
		}
		return l.read(ctx, sequence)
	})
}

func (l auditLog) read(ctx context.Context, sequence uint64) (foundEvent, error) {
	key := auditKey(l.cluster, sequence)
	event, content, err := readEvent(ctx, l.store, l.sealer, key)
	if err == nil && event.Sequence != sequence {
		err = &StateForgedError{Key: key, Why: fmt.Sprintf("it claims to be event %d", event.Sequence)}
	}
	var forged *StateForgedError
	switch {
	case errors.As(err, &forged), errors.Is(err, ErrNewerSchema), errors.Is(err, objectstore.ErrNotFound):
		return foundEvent{sequence: sequence, problem: err}, nil
	case err != nil:
		return foundEvent{}, err
	}
	return foundEvent{sequence: sequence, event: event, hash: hashOf(content)}, nil
}

// firstEventWithin bounds the time between an agent's first look at an operation and the event that records it.
const firstEventWithin = time.Minute

// OperationEvents returns the readable events of an operation, in order. It reads the log backwards,
// as far as the time when the state first saw the operation, and does not verify the chain.
func OperationEvents(ctx context.Context, store objectstore.Store, sealer *Sealer, cluster, digest string, firstSeen time.Time) ([]Event, error) {
	log := auditLog{store, sealer, cluster}
	end, err := log.readEnd(ctx)
	if err != nil {
		return nil, err
	}
	if end.head == nil {
		return nil, errors.New(end.problem)
	}
	var events []Event
	sawFirst := false
	page, next := end.pending, end.head.Sequence
	if len(page) > 0 {
		next = max(page[0].sequence, 1) - 1
	}
	slices.Reverse(page)
	for {
		for _, e := range page {
			switch {
			case e.event == nil:
			case e.event.Operation == digest:
				events = append(events, *e.event)
				sawFirst = sawFirst || e.event.At.Sub(firstSeen).Abs() < firstEventWithin
			// An early time alone proves nothing, because `ichor state accept` can set the log's clock back.
			case sawFirst && e.event.At.Before(firstSeen):
				slices.Reverse(events)
				return events, nil
			}
		}
		var sequences []uint64
		for ; next > 0 && len(sequences) < objectstore.AtOnce; next-- {
			sequences = append(sequences, next)
		}
		if page, err = log.readAll(ctx, sequences); err != nil {
			return nil, err
		}
		// The log has ended, or its start was deleted. A state without a checked seal may also claim any length.
		if !slices.ContainsFunc(page, foundEvent.exists) {
			slices.Reverse(events)
			return events, nil
		}
	}
}

func (e foundEvent) exists() bool { return !errors.Is(e.problem, objectstore.ErrNotFound) }
