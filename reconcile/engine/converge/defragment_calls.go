package converge

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// DatabaseSize describes a member's database.
func DatabaseSize(seen core.Seen) string {
	return fmt.Sprintf("database size %s, %s in use", bytesize.Text(seen.Etcd.DBSize), bytesize.Text(seen.Etcd.DBSizeInUse))
}

// DefragmentAction returns the call that defragments a member. cause is like "for operation NAME".
func DefragmentAction(name string, seen core.Seen, cause string) *core.Action {
	return &core.Action{Kind: core.ActDefragment, Owner: clusterstate.OwnerDefragment, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Facts: map[string]string{"leads": core.YesNo(seen.Leads())},
		Why:   diag.Newf("defragmenting etcd on %s %s (%s)", name, cause, DatabaseSize(seen))}
}

// ResolveDefragment requires a successful reply and a member that responds. Without a reply, the
// outcome stays unknown, and retry is the remedy.
func ResolveDefragment(in *core.Input, intent clusterstate.Intent, retry ...remedy.Remedy) steps.Outcome {
	name := intent.Machine
	seen, ok := in.Observed(name)
	answers := ok && seen.Etcd.MemberID != 0 && seen.Etcd.ServiceHealthy == fact.Yes
	age := in.IntentAge(intent)
	switch {
	case answers && len(seen.Etcd.Errors) <= len(seen.Etcd.Alarms) && intent.Outcome == clusterstate.OutcomeOK:
		return steps.Done(diag.New("it finished, and etcd responds"))
	case answers && intent.Outcome == clusterstate.OutcomeUnknown, answers && intent.Outcome == "" && age >= in.Timing.Patience:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("etcd responds again, but the result of the defragmentation is unknown"),
			Failure: diag.Newf("the result of the defragmentation on %s is unknown (%s); etcd responds again (%s)", name,
				cmp.Or(intent.Message, diag.New("no response")), DatabaseSize(seen)).With(retry...)}
	case age >= in.Timing.Defragment+in.Timing.ComeBack:
		return steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("etcd does not respond"),
			Failure: diag.Newf("etcd on %s has not responded since the defragmentation (its service is %s): %s",
				name, cmp.Or(seen.Etcd.Service, "not listed"), cmp.Or(seen.Etcd.ServiceMessage, "no message"))}
	case intent.Outcome == clusterstate.OutcomeOK:
		return steps.Waiting(diag.Newf("waiting for etcd on %s to respond after its defragmentation", name))
	}
	return steps.Waiting(diag.Newf("defragmenting etcd on %s; the member does not respond until it finishes", name))
}

// mostForfeits allows a retry: Talos picks the first other member, and an election may interfere.
const mostForfeits = 2

// ForfeitAction returns the call that moves leadership away from the leader.
func ForfeitAction(name string, seen core.Seen, cause string) *core.Action {
	return &core.Action{Kind: core.ActForfeit, Owner: clusterstate.OwnerDefragment, Machine: name, UUID: seen.UUID, Boot: seen.BootID, Attempt: 1,
		Facts: map[string]string{"leads": "yes"}, Why: diag.Newf("moving etcd leadership away from %s %s", name, cause)}
}

// ResolveForfeit waits for another leader. retry is the remedy if the machine is lost.
func ResolveForfeit(in *core.Input, intent clusterstate.Intent, retry ...remedy.Remedy) steps.Outcome {
	name := intent.Machine
	seen, ok := in.Observed(name)
	age := in.IntentAge(intent)
	settled := age >= in.Timing.ServiceQuiet && intent.Outcome != ""
	switch {
	case ok && seen.Etcd.Leader != 0 && seen.Etcd.MemberID != 0 && !seen.Leads():
		return steps.Done(diag.New("another member is the leader"))
	case ok && seen.Leads() && settled, age >= in.Timing.Patience:
		e := steps.Outcome{Result: steps.ResolveTimedOut, Message: diag.New("it is still the leader")}
		switch {
		case !ok:
			e.Message = diag.New("it is unreachable")
			e.Failure = diag.Newf("%s has been unreachable since the request to forfeit etcd leadership, so the result is unknown", name).
				With(retry...)
		case intent.Attempt >= mostForfeits:
			e.Failure = diag.Newf("%s is still the etcd leader after %d requests to forfeit leadership (response: %s)", name, intent.Attempt,
				cmp.Or(intent.Message, diag.New("ok")))
		}
		return e
	}
	return steps.Waiting(diag.Newf("moving etcd leadership away from %s", name))
}
