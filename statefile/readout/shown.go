package readout

import (
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Shown is a condition in the form that reports and JSON output have.
type Shown struct {
	Type   string `json:"type,omitempty"`
	Status bool   `json:"status"`
	Reason string `json:"reason"`
	// Message has the cause and the remedies on one line.
	Message string    `json:"message,omitempty"`
	Since   time.Time `json:"since,omitzero"`
	// Diagnosis is Message as data, if that has remedies.
	Diagnosis diag.Message `json:"diagnosis,omitzero"`
	// Subject is as in [clusterstate.Condition].
	Subject string `json:"-"`
}

// Show returns a condition of the named cluster with its message as text.
func Show(c clusterstate.Condition, cluster string) Shown {
	shown := Shown{Type: c.Type, Status: c.Status, Reason: c.Reason, Since: c.Since, Subject: display.Text(c.Subject)}
	shown.Message = display.TextFor(c.Message, remedy.Renderer{Cluster: cluster})
	if c.Message.HasRemedies() {
		shown.Diagnosis = c.Message
	}
	return shown
}

// Diagnose returns the cause and the remedies in Message.
func (c *Shown) Diagnose() diag.Message { return diag.Load(c.Message, c.Diagnosis) }

// SetMessage sets Message and Diagnosis.
func (c *Shown) SetMessage(m diag.Message) { c.Message, c.Diagnosis = display.Split(m) }
