package admit

import (
	"slices"

	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/canary"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
)

// These rules keep an untested or failed config from a second machine. They also judge the call that sends it.

// Send decides whether a planned call may give its machine a config. It admits every other call.
func Send(d *steps.Decision, call core.Action) Verdict {
	r := Request{Machine: call.Machine, Change: canary.Change(call.Change)}
	switch {
	case call.Kind == core.ActTry:
		r.Step = SendTry
		if slices.Contains(call.Exceptions, Return) {
			r.Exceptions = append(r.Exceptions, Return)
		}
	case call.Kind == core.ActStage && call.Facts[canary.FactUnstage] == "":
		r.Step = SendStaged
	default:
		return Verdict{}
	}
	if d.Next.FlightOf(call.Machine).Rollback != nil {
		r.Exceptions = append(r.Exceptions, Rollback)
	}
	if call.Repair {
		r.Exceptions = append(r.Exceptions, Repair)
	}
	return evaluate(d, r, rulesOf[r.Step])
}

func checkNoFailure(d *steps.Decision, r Request) Verdict {
	if failed := canary.FailedElsewhere(d.Next, r.Machine); failed != "" {
		return stopf("a config change has failed on %s", failed).With(remedy.Revert, remedy.Correct)
	}
	return Verdict{}
}

// checkCanary applies to a staged config, which any boot would activate without a test.
func checkCanary(d *steps.Decision, r Request) Verdict {
	if canary.Proved(d.Next, r.Change) {
		return Verdict{}
	}
	if other := canary.Other(d.In.Cluster, d.Next, r.Machine); other != "" {
		return waitf("%s has an untested config, and must be healthy with it first", other).behind(other)
	}
	return Verdict{}
}
