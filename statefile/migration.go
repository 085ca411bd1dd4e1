package statefile

import (
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

func originalKey(cluster string) string { return cluster + "/state.format-1.json" }

func (c *Cluster) migrationEvent() Event {
	message := fmt.Sprintf("the state now has format %d, and %s is a copy of the previous one", clusterstate.SchemaVersion, originalKey(c.opts.Name))
	return Event{Action: "StateMigrated", Message: message}
}

// keepOriginal stores a copy of the known record, which the next write migrates. Nothing reads the copy.
// It replaces one from an interrupted migration, because the state may have been written since.
func (c *Cluster) keepOriginal(ctx context.Context) error {
	key := originalKey(c.opts.Name)
	cond := objectstore.IfAbsent()
	kept, err := c.store.Get(ctx, key, "")
	if err == nil {
		earlier, err := DecodeRecord(c.opts.Sealer, c.key, kept.Data)
		if err == nil && earlier.Generation >= c.record.Generation {
			return nil
		}
		cond = objectstore.IfMatch(kept.ETag)
	} else if !errors.Is(err, objectstore.ErrNotFound) {
		return fmt.Errorf("cannot migrate the state of %s: reading %s: %w", c.opts.Name, key, err)
	}
	data, err := EncodeRecord(c.opts.Sealer, c.key, c.record.Generation, c.record.Nonce, c.record.Content)
	if err != nil {
		return err
	}
	_, err = c.store.Put(ctx, key, data, cond)
	if errors.Is(err, objectstore.ErrConflict) {
		return errLostRace
	}
	if err != nil {
		return fmt.Errorf("cannot migrate the state of %s: writing %s: %w", c.opts.Name, key, err)
	}
	return nil
}
