package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/internal/engine/converge"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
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
	signed := core.FindOperation(d.Next, func(op *statefile.OperationState) bool {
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

// missingMembers returns a message suffix if etcd is healthy, but smaller than Git declares.
func missingMembers(d *steps.Decision) diag.Message {
	count := d.In.Cluster.Object.Spec.ControlPlane.Count
	missing := count - len(d.Etcd.Members)
	if missing <= 0 {
		return diag.None
	}
	suffix := diag.Newf("; spec.controlPlane.count is %d", count)
	if d.In.Observes() {
		return suffix // An approval would install nothing.
	}
	if approve := d.ApproveAgain(d.TakenOut()); len(approve.Steps) > 0 {
		return suffix.With(approve)
	}
	return diag.Newf("%s, so approve %s", suffix, plural.Count(missing, "more control plane"))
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
