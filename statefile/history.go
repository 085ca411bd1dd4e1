package statefile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

// Commit identifies a commit for people.
type Commit struct {
	Hash    string `json:"commit"`
	Subject string `json:"subject,omitempty"`
	Author  string `json:"author,omitempty"`
}

// Branch is the branch that an agent watches.
type Branch struct {
	// Name is empty if the agent has not reached the server.
	Name string `json:"name,omitempty"`
	// Commits are the head and its nearest first-parent ancestors, newest first.
	Commits []Commit `json:"commits"`
}

// Result is how a commit or an upgrade has turned out for a cluster.
type Result string

// The results.
const (
	ResultPending    Result = "pending"
	ResultSuccess    Result = "success"
	ResultFailure    Result = "failure"
	ResultSuperseded Result = "superseded"
)

// CommitOutcome is a result with its cause.
type CommitOutcome struct {
	Result  Result `json:"result"`
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// HistoryEntry is a commit that affected a cluster, or an upgrade.
type HistoryEntry struct {
	// Commit is, for an upgrade, the one that was applied when it started.
	Commit
	CommitOutcome
	// Upgrade names the target versions of an upgrade. It is empty for a commit.
	Upgrade string `json:"upgrade,omitempty"`
	// Files is a digest of the cluster's files. It is empty for an upgrade and for a refused commit.
	Files      string    `json:"files,omitempty"`
	StartedAt  time.Time `json:"startedAt"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
}

// historyRecord is a separate object, because older agents refuse a state with unknown fields.
type historyRecord struct {
	SchemaVersion int            `json:"schemaVersion"`
	Entries       []HistoryEntry `json:"entries"`
}

func (c *Cluster) historyKey() string { return c.opts.Name + "/history.json" }

// LoadHistory returns the cluster's history, oldest first, or nil if there is none.
func (c *Cluster) LoadHistory(ctx context.Context) ([]HistoryEntry, error) {
	object, err := c.store.Get(ctx, c.historyKey(), "")
	if errors.Is(err, ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", c.historyKey(), err)
	}
	record, err := DecodeRecord(c.opts.Sealer, c.historyKey(), object.Data)
	if err != nil {
		return nil, err
	}
	var history historyRecord
	if err := json.Unmarshal(record.Content, &history); err != nil {
		return nil, &StateForgedError{Key: c.historyKey(), Why: "it is not a history: " + err.Error()}
	}
	if history.SchemaVersion > SchemaVersion {
		return nil, fmt.Errorf("%s was %w", c.historyKey(), ErrNewerSchema)
	}
	return history.Entries, nil
}

// StoreHistory replaces the history. The write is unconditional, because no decision depends on it.
func (c *Cluster) StoreHistory(ctx context.Context, entries []HistoryEntry) error {
	content, err := json.Marshal(historyRecord{SchemaVersion, entries})
	if err != nil {
		return err
	}
	data, err := EncodeRecord(c.opts.Sealer, c.historyKey(), 1, NewNonce(), content)
	if err != nil {
		return err
	}
	if _, err := c.store.Put(ctx, c.historyKey(), data, If{}); err != nil {
		return fmt.Errorf("writing %s: %w", c.historyKey(), err)
	}
	return nil
}
