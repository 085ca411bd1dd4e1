package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// In a bucket without conditional writes, a late or concurrent PUT could erase an intent from the
// marker, and the call would be sent again. There the marker is a log of objects that are each
// written once, ordered by name. The last version in the log is the marker.
//
// A writer claims a term above all others, and then checks that the marker is still what it read.
// A version is committed if a listing made after its write shows nothing later. Any later claimant
// therefore sees it, and a late write sorts below that claimant's versions. This is Paxos with one
// disk: it needs consistent reads and listings, but no clock and no deletion.

const (
	logPrefix = "etcd-restore.log."
	// logPointer replaces the content at MarkerKey. It never changes, so late writes of it are harmless.
	logPointer = `{"kind":"log"}`
)

var logName = regexp.MustCompile(`^etcd-restore\.log\.(\d{9})-([0-9a-f]{32})-(\d{9})\.json$`)

// logEntry names an object of the log. Version 0 is the claim of a term.
type logEntry struct {
	term    int
	writer  string
	version int
}

func (e logEntry) key() string {
	return fmt.Sprintf("%s%09d-%s-%09d.json", logPrefix, e.term, e.writer, e.version)
}

// scanLog returns the last entry after a key, and the last one that is not a claim.
func (m *Marker) scanLog(ctx context.Context, after string) (last, head logEntry, err error) {
	err = m.store.List(ctx, logPrefix, after, func(o objectstore.ObjectInfo) error {
		if parts := logName.FindStringSubmatch(o.Key); parts != nil {
			term, _ := strconv.Atoi(parts[1]) // The pattern admits only numbers that fit.
			version, _ := strconv.Atoi(parts[3])
			if last = (logEntry{term, parts[2], version}); version > 0 {
				head = last
			}
		}
		return nil
	})
	return last, head, err
}

func (m *Marker) readLog(ctx context.Context) (*statefile.Record, error) {
	for range 2 { // The log may be compacted between the listing and the read.
		_, head, err := m.scanLog(ctx, "")
		if err != nil {
			return nil, err
		}
		if head.version == 0 {
			continue
		}
		if record, _, err := m.readRecord(ctx, head.key()); record != nil || err != nil {
			return record, err
		}
	}
	return nil, &statefile.StateForgedError{Key: m.prefix + MarkerKey, Why: "it refers to the objects " + logPrefix + "*, which are missing"}
}

// appendLog is Swap for a log.
func (m *Marker) appendLog(ctx context.Context, generation uint64, content json.RawMessage) (err error) {
	previous := m.written
	m.written = logEntry{} // A failed write may still arrive, so its term is never used again.
	if previous.version == 0 {
		if previous, err = m.claimTerm(ctx); err != nil {
			return err
		}
	}
	next := previous
	next.version++
	record, err := m.writeRecord(ctx, next.key(), generation, content)
	if err != nil {
		return err
	}
	if !m.logged {
		if _, err := m.writeRecord(ctx, MarkerKey, generation, json.RawMessage(logPointer)); err != nil {
			return fmt.Errorf("%w: %w", objectstore.ErrUnacknowledged, err)
		}
	}
	switch last, _, err := m.scanLog(ctx, previous.key()); {
	case err != nil:
		return fmt.Errorf("%w: %w", objectstore.ErrUnacknowledged, err)
	case last.key() > next.key(): // The other writer may or may not have seen this version.
		return fmt.Errorf("%w: another process is taking over", objectstore.ErrUnacknowledged)
	case last != next:
		return fmt.Errorf("%w: it does not list %s, and a restore needs conditional writes or consistent listings", objectstore.ErrUnacknowledged, next.key())
	}
	m.read, m.logged, m.record, m.written = true, true, record, next
	if ended(content) {
		m.compactLog(ctx)
	}
	return nil
}

// claimTerm fences all earlier writers, and fails if one has changed the marker since it was read.
func (m *Marker) claimTerm(ctx context.Context) (logEntry, error) {
	last, _, err := m.scanLog(ctx, "")
	if err != nil {
		return logEntry{}, err
	}
	claim := logEntry{term: last.term + 1, writer: objectstore.NewNonce()}
	if _, err := m.store.Put(ctx, claim.key(), []byte("{}\n"), objectstore.If{}); err != nil {
		return logEntry{}, err
	}
	expected := m.record
	if err := m.load(ctx); err != nil {
		return logEntry{}, err
	}
	if !sameRecord(expected, m.record) {
		return logEntry{}, objectstore.ErrConflict
	}
	return claim, nil
}

func (m *Marker) writeRecord(ctx context.Context, key string, generation uint64, content json.RawMessage) (*statefile.Record, error) {
	record, data, err := m.encode(key, generation, content)
	if err == nil {
		_, err = m.store.Put(ctx, key, data, objectstore.If{})
	}
	return record, err
}

// compactLog deletes the entries before the committed one. Leftovers are harmless.
func (m *Marker) compactLog(ctx context.Context) {
	_ = m.store.List(ctx, logPrefix, "", func(o objectstore.ObjectInfo) error {
		if !logName.MatchString(o.Key) || o.Key >= m.written.key() {
			return nil
		}
		return m.store.Delete(ctx, o.Key)
	})
}

// conditionProber is a store that may lack conditional writes, such as a *objectstore.Bucket.
type conditionProber interface {
	ProbeConditions(ctx context.Context, key string) error
}

// needsLog probes a store. The key is unique because a concurrent probe deletes its object, which
// would look like an ignored condition.
func needsLog(ctx context.Context, store objectstore.Store) (bool, error) {
	prober, ok := store.(conditionProber)
	if !ok {
		return false, nil
	}
	err := prober.ProbeConditions(ctx, "etcd-probe-"+objectstore.NewNonce()+".json")
	if errors.Is(err, objectstore.ErrNoConditions) {
		return true, nil
	}
	return false, err
}
