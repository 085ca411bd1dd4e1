package diag

import (
	"bytes"
	"encoding/json"
	"strings"

	"ichor.maesh.dev/problem/remedy"
)

// Reports and observations have a field with the whole text of a message, and its parts beside that.

// Store returns both fields. parts is empty unless the message has remedies.
func Store(m Message) (text string, parts Message) {
	if m.remedies.empty() {
		return m.cause, None
	}
	return m.String(), m
}

// Load is the inverse of Store. If only the text is stored, it is the cause.
func Load(text string, parts Message) Message {
	if parts != None && strings.HasPrefix(text, parts.cause+"; ") {
		return parts
	}
	return New(text)
}

type encoded struct {
	Cause    string          `json:"cause"`
	Remedies []remedy.Remedy `json:"remedies,omitempty"`
}

// MarshalJSON implements json.Marshaler. A message without remedies is a string.
func (m Message) MarshalJSON() ([]byte, error) {
	if m.remedies.empty() {
		return json.Marshal(m.cause)
	}
	return json.Marshal(encoded{Cause: m.cause, Remedies: m.Remedies()})
}

// UnmarshalJSON implements json.Unmarshaler.
func (m *Message) UnmarshalJSON(data []byte) error {
	if bytes.HasPrefix(data, []byte(`"`)) {
		*m = None
		return json.Unmarshal(data, &m.cause)
	}
	var e encoded
	if err := json.Unmarshal(data, &e); err != nil {
		return err
	}
	*m = New(e.Cause).With(e.Remedies...)
	return nil
}
