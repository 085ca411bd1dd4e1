// Package events derives what happened from two states of a cluster, for the audit log and the
// agent's log. Intents and outcomes of calls are not derived: the gate records them itself.
package events

import (
	"maps"
	"slices"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Actions of the events that are logged. Only Resolved is also audited.
const (
	Resolved         = "Resolved"
	ClusterChanged   = "ClusterChanged"
	MachineChanged   = "MachineChanged"
	OperationChanged = "OperationChanged"
	RevisionRefused  = "RevisionRefused"
	DocumentsIgnored = "DocumentsIgnored"
)

// Event is one change of a cluster's state.
type Event struct {
	statefile.Event
	// Audited means that the embedded event belongs in the audit log, whose format is fixed.
	Audited bool
	// From and To are the Ready conditions of ClusterChanged and MachineChanged.
	From, To readout.Shown
	// Op is the new state of the operation of OperationChanged.
	Op *clusterstate.OperationState
	// Revision is set for RevisionRefused and DocumentsIgnored.
	Revision *clusterstate.RevisionState
}

// Between returns the events that lead from prev to next, in a stable order. resolved are the
// intents that next no longer has, because no state holds their outcomes. Nil ones are ignored.
func Between(prev, next *clusterstate.State, resolved ...*core.ResolvedIntent) []Event {
	var events []Event
	for _, r := range resolved {
		if r == nil {
			continue
		}
		events = append(events, audited(statefile.Event{Action: Resolved, Machine: r.Intent.Machine, Operation: r.Intent.Operation, Message: display.Text(r.Outcome),
			Details: map[string]string{"call": r.Intent.Action, "nonce": r.Intent.Nonce}}))
	}
	if prev.Origin != next.Origin {
		events = append(events, audited(statefile.Event{Action: "OriginDecided", Message: string(next.Origin)}))
	}
	if next.Bootstrap != nil && next.Bootstrap.Adopted && prev.Bootstrap == nil {
		events = append(events, audited(statefile.Event{Action: "EtcdAdopted", Machine: next.Bootstrap.Machine,
			Message: "found an existing etcd; the cluster will not be bootstrapped"}))
	}
	if prev.InitialManifests != nil && next.InitialManifests == nil {
		events = append(events, audited(statefile.Event{Action: "InitialManifestsEnded", Message: "no more objects of the initial manifests will be created"}))
	}
	events = appendStatus(events, ClusterChanged, "", next.Cluster.Name, readout.Of(prev.Ready), readout.Of(next.Ready))
	for _, name := range slices.Sorted(maps.Keys(next.Machines)) {
		var from clusterstate.Condition
		if m := prev.Machines[name]; m != nil {
			from = readout.Of(m.Ready)
		}
		events = appendStatus(events, MachineChanged, name, next.Cluster.Name, from, readout.Of(next.Machines[name].Ready))
	}
	events = append(events, operationEvents(prev, next)...)
	if old, r := prev.Revision.Refused, next.Revision.Refused; r != nil && (old == nil || old.Commit != r.Commit || !slices.Equal(old.Findings, r.Findings)) {
		events = append(events, Event{Event: statefile.Event{Action: RevisionRefused}, Revision: &next.Revision})
	}
	if len(next.Revision.NotYet) > 0 && !slices.Equal(prev.Revision.NotYet, next.Revision.NotYet) {
		events = append(events, Event{Event: statefile.Event{Action: DocumentsIgnored}, Revision: &next.Revision})
	}
	return events
}

func appendStatus(events []Event, action, machine, cluster string, from, to clusterstate.Condition) []Event {
	if from.Reason == to.Reason && from.Message == to.Message {
		return events
	}
	shown := readout.Show(to, cluster)
	return append(events, Event{Event: statefile.Event{Action: action, Machine: machine, Message: shown.Message}, From: readout.Show(from, cluster), To: shown})
}

func audited(e statefile.Event) Event { return Event{Event: e, Audited: true} }

// Audit returns the events for the audit log. They must be stored in the same write as the state.
func Audit(events []Event) (audit []statefile.Event) {
	for _, e := range events {
		if e.Audited {
			audit = append(audit, e.Event)
		}
	}
	return audit
}
