package statefile

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// AuditReport is the result of [WalkAudit] and [VerifyAudit].
type AuditReport struct {
	// Count is the number of readable events.
	Count int
	// Events are those events, in order. [WalkAudit] does not keep them.
	Events []Event
	// Waiting counts the events that are only in the state and have no object yet.
	Waiting int
	// Checked reports whether MACs were verified, which requires a Sealer.
	Checked bool
	// Problems is empty if the chain is intact from its first event to the state's audit head.
	Problems []string
}

// VerifyAudit is like [WalkAudit], but returns the events in the report.
func VerifyAudit(ctx context.Context, store objectstore.Store, sealer *Sealer, cluster string) (*AuditReport, error) {
	return VerifyRecentAudit(ctx, store, sealer, cluster, math.MaxUint64)
}

// VerifyRecentAudit is like [VerifyAudit], but starts the given number of events before the state's audit head.
func VerifyRecentAudit(ctx context.Context, store objectstore.Store, sealer *Sealer, cluster string, recent uint64) (*AuditReport, error) {
	var events []Event
	report, err := auditLog{store, sealer, cluster}.walk(ctx, recent, func(event Event) { events = append(events, event) })
	if err != nil {
		return nil, err
	}
	report.Events = events
	return report, nil
}

// WalkAudit reads a cluster's audit log and state, and reports events that are missing, modified,
// out of order or unauthenticated. It calls visit with each readable event, in order, and keeps
// only one page of them in memory. An error means that verification could not run.
func WalkAudit(ctx context.Context, store objectstore.Store, sealer *Sealer, cluster string, visit func(Event)) (*AuditReport, error) {
	return auditLog{store, sealer, cluster}.walk(ctx, math.MaxUint64, visit)
}

func (l auditLog) walk(ctx context.Context, recent uint64, visit func(Event)) (*AuditReport, error) {
	end, err := l.readEnd(ctx)
	if err != nil {
		return nil, err
	}
	var skipped uint64
	if end.head != nil && end.head.Sequence > recent {
		skipped = end.head.Sequence - recent
	}
	chain := &auditChain{cluster: l.cluster, visit: visit, last: skipped, known: skipped == 0}
	newest, err := l.feed(ctx, chain, end.pending, skipped, end.limit())
	if err != nil {
		return nil, err
	}
	// The log is ahead if an agent has worked on, or if the state was rolled back. Only a second read tells which.
	if done := end.limit(); newest > done {
		if end, err = l.readEnd(ctx); err != nil {
			return nil, err
		}
		if _, err := l.feed(ctx, chain, end.pending, done, max(newest, end.limit())); err != nil {
			return nil, err
		}
	}
	chain.finish(end.head)
	if end.problem != "" {
		chain.unreadable = append(chain.unreadable, end.problem)
	}
	slices.Sort(chain.unreadable)
	return &AuditReport{Count: chain.count, Waiting: chain.waiting, Checked: l.sealer != nil,
		Problems: slices.Concat(chain.unreadable, end.pendingProblems, chain.differences, chain.breaks)}, nil
}

// auditEnd is the end of the log as the state records it.
type auditEnd struct {
	// head is nil if the state is missing or cannot be trusted, and problem says which.
	head    *clusterstate.AuditHead
	problem string
	// pending are the readable events in the state, in order. pendingProblems describe the others.
	pending         []foundEvent
	pendingProblems []string
}

// limit returns the number of the last event that the state allows.
func (e auditEnd) limit() uint64 {
	if e.head == nil {
		return math.MaxUint64
	}
	return e.head.Sequence
}

func (l auditLog) readEnd(ctx context.Context) (auditEnd, error) {
	key := stateKey(l.cluster)
	object, err := l.store.Get(ctx, key, "")
	if errors.Is(err, objectstore.ErrNotFound) {
		return auditEnd{problem: key + " is missing, so the end of the audit log cannot be verified; the last events may be missing"}, nil
	}
	if err != nil {
		return auditEnd{}, fmt.Errorf("reading the state of %s: %w", l.cluster, err)
	}
	return l.decodeEnd(object.Data), nil
}

func (l auditLog) decodeEnd(data []byte) auditEnd {
	_, state, err := decodeState(l.sealer, stateKey(l.cluster), data)
	if err != nil {
		return auditEnd{problem: err.Error()}
	}
	end := auditEnd{head: &state.Audit}
	for _, waiting := range state.Audit.Pending {
		var event Event
		if err := decodeStrict(waiting.Content, &event); err != nil {
			end.pendingProblems = append(end.pendingProblems, fmt.Sprintf("cannot read a pending event in the state of %s: %v", l.cluster, err))
			continue
		}
		end.pending = append(end.pending, foundEvent{sequence: event.Sequence, event: &event, hash: hashOf(waiting.Content)})
	}
	return end
}

// feed adds the events after one number and up to another to the chain, together with the pending ones.
// It returns the highest number that it has listed, which may exceed upTo.
func (l auditLog) feed(ctx context.Context, chain *auditChain, pending []foundEvent, after, upTo uint64) (newest uint64, err error) {
	chain.pending = xslices.Filter(pending, func(e foundEvent) bool { return e.sequence > after })
	var page []uint64
	readPage := func() error {
		found, err := l.readAll(ctx, page)
		if err != nil {
			return err
		}
		for _, e := range found {
			if !e.exists() { // The store contradicts its own listing, which says nothing about the log.
				return e.problem
			}
			chain.addObject(e)
		}
		page = page[:0]
		return nil
	}
	err = l.store.List(ctx, auditPrefix(l.cluster), auditKey(l.cluster, after), func(info objectstore.ObjectInfo) error {
		sequence, isEvent := l.sequenceOfKey(info.Key)
		if !isEvent {
			return nil
		}
		newest = max(newest, sequence)
		if sequence <= upTo {
			page = append(page, sequence)
		}
		if len(page) < objectstore.ListPageSize {
			return nil
		}
		return readPage()
	})
	if err == nil {
		err = readPage()
	}
	if err != nil {
		return 0, fmt.Errorf("reading the audit log of %s: %w", l.cluster, err)
	}
	chain.addPendingBefore(math.MaxUint64)
	return newest, nil
}
