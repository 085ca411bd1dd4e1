package statefile

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// errLostRace: someone else's write, or an earlier one of this process, stands where this one should. It never leaves the package.
var errLostRace = errors.New("another writer updated the state first")

// Create writes the initial state with this process as its writer, or returns [ErrConflict] if a
// state exists. The generation exceeds any in the local cache or audit log. An existing audit log
// is continued, with a StateCreated event if no events are given.
func (c *Cluster) Create(ctx context.Context, state *clusterstate.State, events ...Event) error {
	leave, err := c.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if err := c.canWrite(); err != nil {
		return err
	}
	switch err := c.read(ctx); {
	case err == nil:
		return fmt.Errorf("creating the state of %s: %w", c.opts.Name, objectstore.ErrConflict)
	case !errors.Is(err, objectstore.ErrNotFound):
		return err
	}
	head, known, err := c.auditTip(ctx, clusterstate.AuditHead{})
	if err != nil {
		return err
	}
	next := state.Clone()
	now := c.opts.Clock.Now().UTC()
	next.SchemaVersion = clusterstate.SchemaVersion
	next.Writer = clusterstate.Writer{ID: c.opts.WriterID, Epoch: 1, Since: now}
	next.Audit = head
	c.flushed = head.Sequence
	generation := max(known, c.water.generation) + 1
	if !slices.ContainsFunc(events, func(event Event) bool { return event.Action == "StateCreated" }) {
		created := Event{Action: "StateCreated", Details: map[string]string{"origin": string(next.Origin)}}
		events = append([]Event{created}, events...)
	}
	err = c.commit(ctx, next, generation, objectstore.IfAbsent(), events)
	if errors.Is(err, errLostRace) {
		return fmt.Errorf("creating the state of %s: %w", c.opts.Name, objectstore.ErrConflict)
	}
	if err != nil {
		return err
	}
	c.writer, c.lost = next.Writer, nil
	c.flushQuietly(ctx)
	return nil
}

// TakeOver makes this process the writer with the next epoch, replacing any other, and returns the
// state. Its write migrates a state of an earlier format. It returns [*StateRolledBackError] if the
// audit log is ahead of the state.
func (c *Cluster) TakeOver(ctx context.Context) (*clusterstate.State, error) {
	leave, err := c.enter(ctx)
	if err != nil {
		return nil, err
	}
	defer leave()
	if err := c.canWrite(); err != nil {
		return nil, err
	}
	for range maxRaces {
		if err := c.read(ctx); err != nil {
			return nil, err
		}
		if c.writer.ID != "" {
			return c.copyState()
		}
		if err := c.checkTip(ctx); errors.Is(err, errLostRace) {
			continue
		} else if err != nil {
			return nil, err
		}
		next, err := c.copyState()
		if err != nil {
			return nil, err
		}
		before := next.Writer
		next.Writer = clusterstate.Writer{ID: c.opts.WriterID, Epoch: before.Epoch + 1, Since: c.opts.Clock.Now().UTC()}
		event := Event{Action: "WriterChanged", Message: fmt.Sprintf("the writer is now %s (was %s)", next.Writer.ID, before.ID)}
		err = c.commit(ctx, next, c.record.Generation+1, objectstore.IfMatch(c.etag), []Event{event})
		if errors.Is(err, errLostRace) {
			continue
		}
		if err != nil {
			return nil, err
		}
		c.writer, c.lost = next.Writer, nil
		c.flushQuietly(ctx)
		return c.copyState()
	}
	return nil, fmt.Errorf("taking over the state of %s: it was modified concurrently %d times: %w", c.opts.Name, maxRaces, objectstore.ErrConflict)
}

// Swap updates the state by compare-and-swap. It calls change with a copy of the state, and again
// with a fresh copy after a conflict that did not replace the writer, so change must check its
// preconditions each time. An error from change aborts the swap. Change cannot modify
// SchemaVersion, Writer, Latest or Audit. Nothing is written if there are no changes and no events.
// A nil error means that the store holds, or held, exactly the result of change.
//
// Errors include [ErrNotWriter], [ErrOtherWriter], [ErrNoSealer], those of Load, and
// [ErrUnacknowledged], after which the write may have been or may yet be applied; check with Load.
// An error never proves that nothing was written: an unacknowledged write may have succeeded and
// then been overwritten.
func (c *Cluster) Swap(ctx context.Context, change func(*clusterstate.State) error, events ...Event) error {
	leave, err := c.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	for range maxRaces {
		if err := c.ready(ctx); err != nil {
			return err
		}
		next, err := c.copyState()
		if err != nil {
			return err
		}
		if err := change(next); err != nil {
			return err
		}
		next.SchemaVersion, next.Writer, next.Latest, next.Audit = clusterstate.SchemaVersion, c.state.Writer, c.state.Latest, c.state.Audit
		content, err := json.Marshal(next)
		if err != nil {
			return fmt.Errorf("encoding the state of %s: %w", c.opts.Name, err)
		}
		if len(events) == 0 && bytes.Equal(content, c.content) {
			return nil
		}
		err = c.commit(ctx, next, c.record.Generation+1, objectstore.IfMatch(c.etag), events)
		if errors.Is(err, errLostRace) {
			continue
		}
		if err != nil {
			return err
		}
		c.flushQuietly(ctx)
		return nil
	}
	return fmt.Errorf("updating the state of %s: it was modified concurrently %d times: %w", c.opts.Name, maxRaces, objectstore.ErrConflict)
}

// canWrite says whether this handle could ever write.
func (c *Cluster) canWrite() error {
	switch {
	case c.opts.Sealer == nil:
		return ErrNoSealer
	case c.opts.WriterID == "":
		return fmt.Errorf("the state of %s was opened without a writer ID: %w", c.opts.Name, ErrNotWriter)
	}
	return nil
}

// ready says whether this process may write, and reads the state if it isn't known.
func (c *Cluster) ready(ctx context.Context) error {
	switch {
	case c.opts.Sealer == nil:
		return ErrNoSealer
	case c.stop != nil:
		return c.stop
	}
	if err := c.water.retry(); err != nil {
		return err
	}
	if c.record == nil && c.writer.ID != "" {
		if err := c.read(ctx); err != nil {
			return err
		}
	}
	switch {
	case c.writer.ID != "":
		return nil
	case c.lost != nil:
		return c.lost
	}
	return fmt.Errorf("the state of %s: %w", c.opts.Name, ErrNotWriter)
}

// commit stamps and writes a state, and adopts it when it is known to be written. When it was lost, what stands there instead is read
// and adopted, and the error is errLostRace, or says that another is the writer.
func (c *Cluster) commit(ctx context.Context, next *clusterstate.State, generation uint64, cond objectstore.If, events []Event) error {
	if c.record != nil && c.record.migrated {
		if err := c.keepOriginal(ctx); err != nil {
			return err
		}
		events = append(slices.Clip(events), c.migrationEvent())
	}
	now := c.opts.Clock.Now().UTC()
	if now.After(next.Latest) {
		next.Latest = now
	}
	if err := c.makeRoom(ctx, len(events)); err != nil {
		return err
	}
	if err := c.queue(&next.Audit, next.Writer, generation, next.Time(now), events); err != nil {
		return err
	}
	content, err := json.Marshal(next)
	if err != nil {
		return fmt.Errorf("encoding the state of %s: %w", c.opts.Name, err)
	}
	nonce := objectstore.NewNonce()
	data, err := EncodeRecord(c.opts.Sealer, c.key, generation, nonce, content)
	if err != nil {
		return err
	}
	etag, err := c.store.Put(ctx, c.key, data, cond)
	if err == nil {
		return c.wrote(next, generation, nonce, content, etag)
	}
	if !errors.Is(err, objectstore.ErrConflict) && !errors.Is(err, objectstore.ErrUnacknowledged) {
		return fmt.Errorf("the state of %s: %w", c.opts.Name, err)
	}
	return c.resolve(ctx, next, generation, nonce, content, err)
}

// wrote adopts what this process wrote itself.
func (c *Cluster) wrote(next *clusterstate.State, generation uint64, nonce string, content []byte, etag string) error {
	record := &Record{Key: c.key, Generation: generation, Nonce: nonce, Content: content, Checked: true}
	c.know(record, next, content, etag)
	c.water.raiseLater(record)
	return nil
}

// resolve finds out what became of a write that was answered with a conflict or not at all, by reading: only a record with this very
// request's nonce is its own.
func (c *Cluster) resolve(ctx context.Context, next *clusterstate.State, generation uint64, nonce string, content []byte, cause error) error {
	before := ""
	if c.record != nil {
		before = c.record.Nonce
	}
	unknown := fmt.Errorf("the state of %s: %w", c.opts.Name, cause)
	object, err := c.store.Get(ctx, c.key, "")
	if errors.Is(err, objectstore.ErrNotFound) {
		c.forget()
		if errors.Is(cause, objectstore.ErrUnacknowledged) && before == "" {
			return unknown
		}
		return fmt.Errorf("the state of %s is missing: %w", c.opts.Name, err)
	}
	if err != nil {
		return fmt.Errorf("the state of %s: %w (%w), and reading it back failed: %w", c.opts.Name, objectstore.ErrUnacknowledged, cause, err)
	}
	record, state, err := decodeState(c.opts.Sealer, c.key, object.Data)
	if err == nil {
		err = c.water.check(record)
	}
	if err != nil {
		c.forget()
		return err
	}
	switch record.Nonce {
	case nonce:
		return c.wrote(next, generation, nonce, content, object.ETag)
	case before:
		if errors.Is(cause, objectstore.ErrUnacknowledged) {
			return unknown // not there, and may come yet
		}
	}
	if err := c.adopt(record, state, object.ETag); err != nil {
		return err
	}
	if err := c.water.raise(record); err != nil {
		return err
	}
	return errLostRace
}
