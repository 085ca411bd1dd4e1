package recovery

import (
	"strings"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The marker shares no type with the state, so that a change to the state's format cannot change its own.

// Driver identifies a process by a random ID. Epoch counts the changes of driver.
type Driver struct {
	ID    string `json:"id"`
	Epoch uint64 `json:"epoch"`
	// Since is when this driver took over, by its own clock.
	Since time.Time `json:"since,omitzero"`
}

// Outcome is the known result of a call. It is empty while the call may or may not have been sent.
type Outcome string

// The outcomes.
const (
	OutcomeOK      Outcome = "ok"
	OutcomeRefused Outcome = "refused"
	OutcomeUnknown Outcome = "unknown"
)

// notSent starts the Message of an intent whose call was not sent. It is part of the marker's format.
const notSent = "not sent: "

// neverSent reports whether the intent's driver recorded that it did not send the call.
func neverSent(i *Intent) bool { return strings.HasPrefix(i.Message, notSent) }

// Drain is the progress of the drain before a machine's reboot.
type Drain struct {
	// Node and NodeUID identify the Kubernetes Node.
	Node    string `json:"node"`
	NodeUID string `json:"nodeUID"`
	// Owner is recorded in the cordon annotation. The Node is uncordoned only if it matches.
	Owner string    `json:"owner"`
	Since time.Time `json:"since"`
	// Cordoned means that the cordon was requested, and Drained that no pods remain to evict.
	Cordoned bool `json:"cordoned,omitempty"`
	Drained  bool `json:"drained,omitempty"`
	// Undrained is the reason for proceeding without a drain.
	Undrained string `json:"undrained,omitempty"`
	// Lifted means that the Node was uncordoned, or that Ichor never owned the cordon.
	Lifted bool `json:"lifted,omitempty"`
}

// evacuation returns the drain in the form that the agent uses. e may be nil.
func (e *Drain) evacuation() *clusterstate.Evacuation {
	if e == nil {
		return nil
	}
	return &clusterstate.Evacuation{Node: e.Node, NodeUID: e.NodeUID, Owner: e.Owner, Since: e.Since,
		Cordoned: e.Cordoned, Drained: e.Drained, Undrained: diag.New(e.Undrained), Lifted: e.Lifted}
}
