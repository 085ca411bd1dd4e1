// Package format1 converts a state of format 1 to format 2. It is the only code that knows format 1,
// and what earlier releases stored in it.
//
// The conversion is frozen. It works on JSON and imports nothing of Ichor, so that no later change to a type
// or a message can change its result. A later format gets a migration of its own, which starts from this one's.
package format1

import (
	"bytes"
	"encoding/json"
	"errors"
)

// Version is the schemaVersion of the states that Migrate converts.
const Version = 1

// Migrate returns the content of a state in format 2. It keeps a field that it does not know, so
// that decoding the result refuses it.
func Migrate(content []byte) ([]byte, error) {
	var raw struct {
		Audit json.RawMessage `json:"audit"`
	}
	if err := json.Unmarshal(content, &raw); err != nil {
		return nil, err
	}
	var state object
	decoder := json.NewDecoder(bytes.NewReader(content))
	decoder.UseNumber()
	if err := decoder.Decode(&state); err != nil {
		return nil, err
	}
	if state == nil {
		return nil, errors.New("it is null")
	}

	convertFlights(state)
	convertWaits(state)
	convertTrial(state)
	convertHandover(state.child("handover"))
	convertFailedDrains(state)
	convertRotationPause(state)
	convertRefusal(state.child("revision").child("refused"))
	convertUpgrade(state.child("upgrade"))
	for _, flight := range state.children("flights") {
		convertIntent(flight)
		convertRollout(flight.child("rollout"))
		convertNodeUpgrade(flight.child("node"))
		convertComponentUpgrade(flight.child("component"))
	}
	for _, operation := range state.children("operations") {
		convertOperation(operation)
	}
	for _, backup := range state.children("backups") {
		convertBackup(backup)
	}
	for _, machine := range state.children("machines") {
		convertMachine(machine)
	}
	convertMessages(state)
	extractMemory(state)

	// The hashes of the audit's chain cover the bytes of the pending events, including the order of their keys.
	state["audit"] = raw.Audit
	state["schemaVersion"] = 2
	return json.Marshal(state)
}
