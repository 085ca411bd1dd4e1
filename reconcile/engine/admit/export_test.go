package admit

import (
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// WaitsOfRules returns what a decision records for each rule, if its refusal has only a cause.
func WaitsOfRules(d *steps.Decision, machine string, outcome Outcome) map[Reason]core.Waits {
	all := map[Reason]core.Waits{}
	for rule := range checks {
		r := Request{Machine: machine}
		v := Verdict{Outcome: outcome, Reason: rule, Message: diag.New("the cause")}
		v.EndedBy = endedBy(d, r, v)
		d.Plan.Waits = core.Waits{}
		noteWait(d, r, v)
		all[rule] = d.Plan.Waits
	}
	return all
}
