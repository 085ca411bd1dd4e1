package verdicts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// describeTransition describes a control plane replacement that is in progress, or returns diag.None.
func describeTransition(d *steps.Decision) diag.Message {
	if !d.Etcd.Known {
		return diag.None // Lost quorum matters more.
	}
	for _, name := range core.ControlPlaneNames(d.In) {
		if op := core.Removing(d.Next, name); op != nil {
			return diag.Newf("the control plane %s is being removed (%s)", name, op.Name)
		}
	}
	count := d.In.Cluster.Object.Spec.ControlPlane.Count
	if len(d.Wanted) <= count {
		return diag.None
	}
	message := fmt.Sprintf("%d control planes are approved and count is %d", len(d.Wanted), count)
	if hint := core.DeadMemberHint(d.In, d.Etcd); hint != diag.None {
		return diag.Newf("%s%s", message, hint)
	}
	if n := slices.IndexFunc(d.Wanted, func(name string) bool { return !d.Etcd.IsVoter(name) }); n >= 0 {
		return diag.New(message).
			With(remedy.Do("sign the removal of the old control plane").When("once %s has joined etcd", d.Wanted[n]), core.RaiseCount)
	}
	signed := core.FindOperation(d.Next, func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionRemove && !op.Phase.Over() && slices.Contains(d.Wanted, op.Target)
	})
	if signed != nil {
		return diag.Newf("%s; operation %s removes %s", message, signed.Name, signed.Target)
	}
	if name := d.TakenOut(); name != "" {
		return diag.Newf("%s, and %s was removed", message, name).With(d.FinishReplacement()...)
	}
	oldest := oldestControlPlane(d)
	remove := remedy.Run("ichor node remove %s", oldest).As("sign the removal of the oldest control plane")
	if core.IsEndpoint(d.In, oldest) {
		remove = remedy.Edit("move the cluster's spec.endpoint").Then(remove)
	}
	return diag.New(message).With(remove, core.RaiseCount)
}

// oldestControlPlane returns the wanted control plane that was approved first.
func oldestControlPlane(d *steps.Decision) string {
	return slices.MinFunc(d.Wanted, func(a, b string) int {
		return steps.ApprovedAt(d.In, d.In.Cluster.Machine(a)).Compare(steps.ApprovedAt(d.In, d.In.Cluster.Machine(b)))
	})
}

// missingMembers describes an etcd that stays smaller than Git declares, or returns diag.None. A control plane
// that is approved and has not joined has a status of its own.
func missingMembers(d *steps.Decision) diag.Message {
	count := d.In.Cluster.Object.Spec.ControlPlane.Count
	members := len(d.Etcd.Members)
	missing := count - max(members, len(d.Wanted))
	if missing <= 0 {
		return diag.None
	}
	message := diag.Newf("etcd has %s, and spec.controlPlane.count is %d", plural.Count(members, "member"), count)
	lower := remedy.Edit("lower spec.controlPlane.count").When("if the smaller cluster is intended")
	if d.In.Observes() { // An approval would install nothing.
		return message.With(remedy.Do("add %s with your own tools, and to Git", plural.Count(missing, "control plane")), lower)
	}
	if approve := d.ApproveAgain(d.TakenOut()); len(approve.Steps) > 0 {
		return message.With(approve, lower)
	}
	return message.With(remedy.Edit("add and approve %s", plural.Count(missing, "more control plane")), lower)
}

// notJoined is the status of a control plane that is not a healthy etcd voter.
func notJoined(d *steps.Decision, name string, seen core.Seen) core.Verdict {
	if v := converge.RemovedMember(d, name); !v.None() {
		return v
	}
	if !d.Etcd.IsVoter(name) {
		return joining(d, name, seen)
	}
	service := cmp.Or(seen.Etcd.Service, "not listed")
	return core.Verdictf("EtcdUnhealthy", "%s is an etcd voter but is not healthy (%s)",
		name, cmp.Or(strings.Join(seen.Etcd.Errors, ", "), "its etcd service is "+service)).
		With(core.Logs(name, "etcd").When("if this persists"), converge.RejoinRemedy(d, name))
}
