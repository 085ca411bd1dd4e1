package clusterstate

import (
	"bytes"
	"encoding/json"
	"slices"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/internal/key"
)

// Conditions are output. A decision can write them, but only package readout can read them.

// Condition is a boolean status with a CamelCase reason and a message.
type Condition struct {
	Type    string       `json:"type,omitempty"`
	Status  bool         `json:"status"`
	Reason  string       `json:"reason"`
	Message diag.Message `json:"message,omitzero"`
	Since   time.Time    `json:"since,omitzero"`
	// Subject is what the message names, for a report that must compare it: a commit, an endpoint or fields.
	Subject diag.Message `json:"subject,omitzero"`
}

func (c Condition) rewritten(rewrite func(diag.Message) diag.Message) Condition {
	if c.Message != diag.None {
		c.Message = rewrite(c.Message)
	}
	if c.Subject != diag.None {
		c.Subject = rewrite(c.Subject)
	}
	return c
}

// Readiness holds the Ready condition of a cluster, a machine, an upgrade or a backup.
type Readiness struct{ condition Condition }

// NewReadiness returns a Readiness with the condition as it is.
func NewReadiness(c Condition) Readiness { return Readiness{condition: c} }

// Set replaces the condition. Its time changes only with the reason, to avoid needless writes of the state.
func (r *Readiness) Set(ready bool, reason string, message diag.Message, now time.Time) {
	since := r.condition.Since
	if r.condition.Reason != reason || since.IsZero() {
		since = now
	}
	r.condition = Condition{Type: "Ready", Status: ready, Reason: reason, Message: message, Since: since}
}

// Reword replaces the message if the condition has the given reason.
func (r *Readiness) Reword(reason string, message diag.Message) {
	if r.condition.Reason == reason {
		r.condition.Message = message
	}
}

// Explain returns a message followed by why the object is not ready, if it is not.
func (r Readiness) Explain(message diag.Message) diag.Message {
	if r.condition.Status || r.condition.Message == diag.None {
		return message
	}
	return diag.Newf("%s: %s", message, r.condition.Message)
}

// Read returns the condition.
func (r Readiness) Read(key.Key) Condition { return r.condition }

// MarshalJSON implements json.Marshaler.
func (r Readiness) MarshalJSON() ([]byte, error) { return json.Marshal(r.condition) }

// UnmarshalJSON implements json.Unmarshaler.
func (r *Readiness) UnmarshalJSON(data []byte) error { return decodeStrict(data, &r.condition) }

func (r *Readiness) rewriteMessages(rewrite func(diag.Message) diag.Message) {
	r.condition = r.condition.rewritten(rewrite)
}

// Conditions holds a machine's other conditions, one of each type.
type Conditions struct {
	// list is never changed in place, so that copies of a state can share it.
	list []Condition
}

// NewConditions returns Conditions with a copy of the list.
func NewConditions(list []Condition) Conditions {
	return Conditions{list: append([]Condition(nil), list...)}
}

// Set adds or replaces the condition of a type. Its time stays while its status and its reason do.
func (cs *Conditions) Set(c Condition) {
	if n := cs.index(c.Type); n >= 0 && cs.list[n].Status == c.Status && cs.list[n].Reason == c.Reason {
		c.Since = cs.list[n].Since
	}
	cs.put(c)
}

// Continue is Set for a condition whose time stays when its reason changes.
func (cs *Conditions) Continue(c Condition) {
	if n := cs.index(c.Type); n >= 0 {
		c.Since = cs.list[n].Since
	}
	cs.put(c)
}

func (cs *Conditions) put(c Condition) {
	n := cs.index(c.Type)
	if n < 0 {
		cs.list = append(slices.Clip(cs.list), c)
	} else if cs.list[n] != c {
		cs.list = slices.Clone(cs.list)
		cs.list[n] = c
	}
}

// Drop removes the condition of a type, if there is one.
func (cs *Conditions) Drop(kind string) {
	if n := cs.index(kind); n >= 0 {
		*cs = NewConditions(slices.Concat(cs.list[:n], cs.list[n+1:]))
	}
}

func (cs *Conditions) index(kind string) int {
	return slices.IndexFunc(cs.list, func(c Condition) bool { return c.Type == kind })
}

// Read returns the conditions. The caller must not change them.
func (cs Conditions) Read(key.Key) []Condition { return cs.list }

// MarshalJSON implements json.Marshaler.
func (cs Conditions) MarshalJSON() ([]byte, error) { return json.Marshal(cs.list) }

// UnmarshalJSON implements json.Unmarshaler.
func (cs *Conditions) UnmarshalJSON(data []byte) error {
	var list []Condition
	err := decodeStrict(data, &list)
	*cs = NewConditions(list)
	return err
}

func (cs *Conditions) rewriteMessages(rewrite func(diag.Message) diag.Message) {
	for _, c := range cs.list {
		cs.put(c.rewritten(rewrite))
	}
}

// decodeStrict refuses unknown fields. The decoder of the state cannot pass that option to an Unmarshaler.
func decodeStrict(data []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	return decoder.Decode(into)
}
