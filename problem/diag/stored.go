package diag

import (
	"bytes"
	"encoding/json"
	"strings"

	"ichor.maesh.dev/problem/remedy"
)

// Load is the inverse of display.Split. If there is only the text, it is the cause.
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
