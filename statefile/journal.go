package statefile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// historyRecord is the stored form of a [Journal].
type historyRecord struct {
	SchemaVersion int `json:"schemaVersion"`
	clusterstate.Journal
}

func (c *Cluster) historyKey() string { return c.opts.Name + "/history.json" }

// LoadJournal returns the cluster's journal, which is empty if none is stored.
func (c *Cluster) LoadJournal(ctx context.Context) (clusterstate.Journal, error) {
	object, err := c.store.Get(ctx, c.historyKey(), "")
	if errors.Is(err, objectstore.ErrNotFound) {
		return clusterstate.Journal{}, nil
	}
	if err != nil {
		return clusterstate.Journal{}, fmt.Errorf("reading %s: %w", c.historyKey(), err)
	}
	record, err := DecodeRecord(c.opts.Sealer, c.historyKey(), object.Data)
	if err != nil {
		return clusterstate.Journal{}, err
	}
	var history historyRecord
	if err := json.Unmarshal(record.Content, &history); err != nil {
		return clusterstate.Journal{}, &StateForgedError{Key: c.historyKey(), Why: "it is not a history: " + err.Error()}
	}
	if history.SchemaVersion > historyVersion {
		return clusterstate.Journal{}, fmt.Errorf("%s was %w", c.historyKey(), ErrNewerSchema)
	}
	return history.Journal, nil
}

// StoreJournal replaces the journal. The write is unconditional, because no call to a machine depends on it.
func (c *Cluster) StoreJournal(ctx context.Context, journal clusterstate.Journal) error {
	content, err := json.Marshal(historyRecord{historyVersion, journal})
	if err != nil {
		return err
	}
	data, err := EncodeRecord(c.opts.Sealer, c.historyKey(), 1, objectstore.NewNonce(), content)
	if err != nil {
		return err
	}
	if _, err := c.store.Put(ctx, c.historyKey(), data, objectstore.If{}); err != nil {
		return fmt.Errorf("writing %s: %w", c.historyKey(), err)
	}
	return nil
}
