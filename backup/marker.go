package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// MarkerDone is the phase of a marker whose restore has ended. Every marker's content is a JSON
// object with a field "phase".
const MarkerDone = "done"

// Marker is a handle to a restore marker: an authenticated object that the restore's driver updates
// by compare-and-swap and that is never deleted. In a bucket without conditional writes, the object
// points to a log. A Marker is not safe for concurrent use.
type Marker struct {
	store  objectstore.Store
	sealer *statefile.Sealer
	// prefix is authenticated with each key.
	prefix string

	read   bool
	record *statefile.Record // nil: there is none
	etag   string
	// logged is set if the marker is a log, and written is this handle's last entry since it read that.
	logged  bool
	written logEntry
}

// Marker returns a handle to the destination's restore marker without sending a request.
func (d *Destination) Marker() *Marker {
	return &Marker{store: d.objects, sealer: d.sealer, prefix: d.sealedKey("")}
}

// NewMarker returns a handle to a standalone marker in store, for a cluster without a backup
// bucket. It sends no request.
func NewMarker(store objectstore.Store, sealer *statefile.Sealer) *Marker {
	return &Marker{store: store, sealer: sealer}
}

// Location returns the marker's location without credentials.
func (m *Marker) Location() string { return m.store.Location() + "/" + MarkerKey }

// Read returns the marker's content, or nil if there is no marker. Errors include
// [*statefile.StateForgedError], [statefile.ErrNewerSchema] and store errors.
func (m *Marker) Read(ctx context.Context) (json.RawMessage, error) {
	m.read, m.written = false, logEntry{}
	if err := m.load(ctx); err != nil {
		return nil, fmt.Errorf("reading the restore marker: %w", err)
	}
	if m.read = true; m.record == nil {
		return nil, nil
	}
	return m.record.Content, nil
}

func (m *Marker) load(ctx context.Context) (err error) {
	m.record, m.etag, err = m.readRecord(ctx, MarkerKey)
	if m.logged = err == nil && m.record != nil && string(m.record.Content) == logPointer; m.logged {
		m.record, err = m.readLog(ctx)
	}
	// A copy of an unfinished marker would let a second process drive the same restore.
	if err == nil && m.record != nil && prefixOf(m.record.Key) != m.prefix && !ended(m.record.Content) {
		return &movedMarkerError{from: prefixOf(m.record.Key)}
	}
	return err
}

// readRecord returns nil if the object does not exist.
func (m *Marker) readRecord(ctx context.Context, key string) (record *statefile.Record, etag string, err error) {
	object, err := m.store.Get(ctx, key, "")
	if errors.Is(err, objectstore.ErrNotFound) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	record, err = decodeMovable(m.sealer, key, object.Data)
	return record, object.ETag, err
}

func (m *Marker) encode(key string, generation uint64, content json.RawMessage) (*statefile.Record, []byte, error) {
	record := &statefile.Record{Key: m.prefix + key, Generation: generation, Nonce: objectstore.NewNonce(), Content: content, Checked: true}
	data, err := statefile.EncodeRecord(m.sealer, record.Key, generation, record.Nonce, content)
	return record, data, err
}

// Swap replaces the version last seen by [Marker.Read] or Swap, creating the marker if there was
// none. A nil error means that the store holds, or held, content. It returns
// [objectstore.ErrConflict] after a concurrent write, [objectstore.ErrUnacknowledged] if the write may
// have been or may yet be applied, or another store error. After any error, call Read before the
// next Swap.
func (m *Marker) Swap(ctx context.Context, content json.RawMessage) error {
	if !m.read {
		return errors.New("the restore marker must be read before it is updated")
	}
	m.read = false
	if err := m.swap(ctx, content); err != nil {
		return fmt.Errorf("writing the restore marker: %w", err)
	}
	return nil
}

func (m *Marker) swap(ctx context.Context, content json.RawMessage) (err error) {
	generation, condition := uint64(1), objectstore.IfAbsent()
	if m.record != nil {
		generation, condition = m.record.Generation+1, objectstore.IfMatch(m.etag)
	}
	useLog := m.logged
	if !useLog {
		if useLog, err = needsLog(ctx, m.store); err != nil {
			return err
		}
	}
	if useLog {
		return m.appendLog(ctx, generation, content)
	}
	record, data, err := m.encode(MarkerKey, generation, content)
	if err != nil {
		return err
	}
	etag, err := m.store.Put(ctx, MarkerKey, data, condition)
	switch {
	case err == nil:
		m.read, m.record, m.etag = true, record, etag
	case errors.Is(err, objectstore.ErrConflict), errors.Is(err, objectstore.ErrUnacknowledged):
		// Only the nonce proves that this write took effect.
		if m.load(ctx) == nil && sameRecord(m.record, record) && bytes.Equal(m.record.Content, content) {
			m.read, err = true, nil
		}
	}
	return err
}

// ended says whether a marker's content is of a restore that has ended.
func ended(content json.RawMessage) bool {
	var marker struct {
		Phase string `json:"phase"`
	}
	return json.Unmarshal(content, &marker) == nil && marker.Phase == MarkerDone
}
