package statefile

import (
	"bytes"
	"encoding/json"
	"fmt"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/internal/format1"
)

// These limits apply to a state that is read without its seal, which anybody may have written. An empty entry of
// three bytes takes a kilobyte in memory. An agent's largest state has a tenth as many.
const (
	mostEntries = 20_000
	mostFields  = 1_000_000
)

// decodeState opens the object of a state. It returns the record as it is stored, and the state in the current format.
func decodeState(sealer *Sealer, key string, data []byte) (*Record, *clusterstate.State, error) {
	record, err := DecodeRecord(sealer, key, data)
	if err != nil {
		return nil, nil, err
	}
	if !record.Checked && (bytes.Count(record.Content, []byte("{")) > mostEntries || bytes.Count(record.Content, []byte(",")) > mostFields) {
		return nil, nil, fmt.Errorf("%s is too large to read without authentication (more than %d entries)", key, mostEntries)
	}
	content, err := currentContent(record)
	if err != nil {
		return nil, nil, err
	}
	var state clusterstate.State
	if err := decodeStrict(content, &state); err != nil {
		// A field that is not known here would be lost by rewriting, and with it what it protects.
		return nil, nil, fmt.Errorf("%s has content that this ichor does not recognize (%w): %w", key, err, ErrNewerSchema)
	}
	if hole := state.Hole(); hole != "" {
		return nil, nil, fmt.Errorf("%s is not a valid state: the entry for %s is null", key, hole)
	}
	return record, &state, nil
}

// currentContent returns the content of a state's record in the current format.
func currentContent(record *Record) ([]byte, error) {
	var version struct {
		SchemaVersion int `json:"schemaVersion"`
	}
	if err := json.Unmarshal(record.Content, &version); err != nil {
		return nil, fmt.Errorf("%s is not a valid state: %w", record.Key, err)
	}
	switch {
	case version.SchemaVersion == clusterstate.SchemaVersion:
		return record.Content, nil
	case version.SchemaVersion > clusterstate.SchemaVersion:
		return nil, fmt.Errorf("%s has schemaVersion %d: %w; this ichor supports %d and will not modify it",
			record.Key, version.SchemaVersion, ErrNewerSchema, clusterstate.SchemaVersion)
	case version.SchemaVersion != format1.Version:
		return nil, fmt.Errorf("%s is not a valid state: its schemaVersion is %d", record.Key, version.SchemaVersion)
	}
	content, err := format1.Migrate(record.Content)
	if err != nil {
		return nil, fmt.Errorf("%s is not a valid state: %w", record.Key, err)
	}
	record.migrated = true
	return content, nil
}
