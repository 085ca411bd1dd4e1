package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// describeTransition describes a control plane replacement that is in progress, or returns "".
func describeTransition(d *steps.Decision) string {
	if !d.Etcd.Known {
		return "" // Lost quorum matters more.
	}
	for _, name := range core.ControlPlaneNames(d.In) {
		if op := core.Removing(d.Next, name); op != nil {
			return fmt.Sprintf("the control plane %s is being removed (%s)", name, op.Name)
		}
	}
	count := d.In.Cluster.Object.Spec.ControlPlane.Count
	if len(d.Wanted) <= count {
		return ""
	}
	message := fmt.Sprintf("%d control planes are approved and count is %d", len(d.Wanted), count)
	if hint := core.DeadMemberHint(d.In, d.Etcd); hint != "" {
		return message + hint
	}
	if n := slices.IndexFunc(d.Wanted, func(name string) bool { return !d.Etcd.IsVoter(name) }); n >= 0 {
		return fmt.Sprintf("%s; once %s has joined etcd, %s", message, d.Wanted[n], core.FinishReplacement)
	}
	signed := core.FindOperation(d.Next, func(op *statefile.OperationState) bool {
		return op.Action == schema.ActionRemove && !op.Phase.Over() && slices.Contains(d.Wanted, op.Target)
	})
	if signed != nil {
		return fmt.Sprintf("%s; operation %s removes %s", message, signed.Name, signed.Target)
	}
	oldest := oldestControlPlane(d)
	remedy := fmt.Sprintf("run 'ichor node remove %s'", oldest)
	if d.In.URLNames(d.In.Cluster.Object.Spec.Endpoint, oldest) {
		remedy = "move the cluster's spec.endpoint, and then " + remedy
	}
	return fmt.Sprintf("%s; %s; for the oldest, %s", message, core.FinishReplacement, remedy)
}

// oldestControlPlane returns the wanted control plane that was approved first.
func oldestControlPlane(d *steps.Decision) string {
	return slices.MinFunc(d.Wanted, func(a, b string) int {
		return steps.ApprovedAt(d.In, d.In.Cluster.Machine(a)).Compare(steps.ApprovedAt(d.In, d.In.Cluster.Machine(b)))
	})
}

// missingMembers returns a message suffix if etcd is healthy, but smaller than Git declares.
func missingMembers(d *steps.Decision) string {
	count := d.In.Cluster.Object.Spec.ControlPlane.Count
	missing := count - len(d.Etcd.Members)
	switch {
	case missing <= 0:
		return ""
	case d.In.Observes(): // An approval would install nothing.
		return fmt.Sprintf("; spec.controlPlane.count is %d", count)
	}
	return fmt.Sprintf("; spec.controlPlane.count is %d, so approve %s", count, plural.Count(missing, "more control plane"))
}

// notJoined is the status of a control plane that is not a healthy etcd voter.
func notJoined(d *steps.Decision, name string, seen core.Seen) core.Verdict {
	if v := converge.RemovedMember(d, name); !v.None() {
		return v
	}
	service := cmp.Or(seen.Etcd.Service, "not listed")
	if !d.Etcd.IsVoter(name) {
		return core.Verdictf("Joining", "%s has not joined etcd yet (its etcd service is %s)%s", name, service, core.DeadMemberHint(d.In, d.Etcd))
	}
	return core.Verdictf("EtcdUnhealthy", "%s is an etcd voter but is not healthy (%s); if this persists, run %s",
		name, cmp.Or(strings.Join(seen.Etcd.Errors, ", "), "its etcd service is "+service), core.LogsCommand(d.In, name, "etcd")+converge.RejoinHint(d, name))
}
