// Package statetest builds and reads the parts of a state in tests.
package statetest

import (
	"cmp"
	"fmt"
	"time"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Calling returns the flights of a state that has one pending call.
func Calling(intent *clusterstate.Intent) []clusterstate.Flight {
	return []clusterstate.Flight{{Intent: intent}}
}

// RollingOut returns the flights of a state that has one rollout.
func RollingOut(r *clusterstate.RolloutState) []clusterstate.Flight {
	return []clusterstate.Flight{{Rollout: r}}
}

// Alone returns the records of the work that is not part of a wave. They may concern different machines.
func Alone(s *clusterstate.State) (alone clusterstate.Flight) {
	inWave := map[string]bool{}
	for _, f := range s.Wave() {
		inWave[f.Machine()] = true
	}
	for _, f := range s.Flights {
		if !inWave[f.Machine()] {
			alone.Intent = cmp.Or(alone.Intent, f.Intent)
			alone.Rollout = cmp.Or(alone.Rollout, f.Rollout)
			alone.Rollback = cmp.Or(alone.Rollback, f.Rollback)
			alone.Node = cmp.Or(alone.Node, f.Node)
			alone.Component = cmp.Or(alone.Component, f.Component)
		}
	}
	return alone
}

// Text returns a message as the status of the cluster prod shows it.
func Text(m diag.Message) string { return display.TextFor(m, remedy.Renderer{Cluster: "prod"}) }

// Message returns the text of a Ready condition in the cluster prod.
func Message(r clusterstate.Readiness) string { return Text(readout.Of(r).Message) }

// SetReason changes only the reason of a Ready condition.
func SetReason(r *clusterstate.Readiness, reason string) {
	edit(r, func(c *clusterstate.Condition) { c.Reason = reason })
}

// SetMessage changes only the message of a Ready condition.
func SetMessage(r *clusterstate.Readiness, message diag.Message) {
	edit(r, func(c *clusterstate.Condition) { c.Message = message })
}

// SetSince changes only the time of a Ready condition.
func SetSince(r *clusterstate.Readiness, since time.Time) {
	edit(r, func(c *clusterstate.Condition) { c.Since = since })
}

func edit(r *clusterstate.Readiness, change func(*clusterstate.Condition)) {
	c := readout.Of(*r)
	change(&c)
	*r = clusterstate.NewReadiness(c)
}

// Describe returns the types, reasons and whole messages of a machine's conditions.
func Describe(conditions clusterstate.Conditions) (text string) {
	for _, c := range readout.All(conditions) {
		text += fmt.Sprintf("%s %s: %s\n", c.Type, c.Reason, display.Text(c.Message))
	}
	return text
}
