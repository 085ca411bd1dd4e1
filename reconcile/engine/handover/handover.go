// Package handover keeps the last working controller manager until a changed one has led.
//
// A controller manager on standby is healthy even with settings that are fatal once it leads, so
// the health of a machine says nothing about them. The package does no I/O.
package handover

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/render"
)

// ReasonUnproved is the status of a change that Await has stopped.
const ReasonUnproved = "ControllerManagerUnproved"

// Await is done once the controller manager of a machine may change. pending reports whether
// another control plane still awaits the same change. The caller must be free to plan a call.
func Await(d *steps.Decision, name string, pending func(other string) bool) steps.Progress {
	if !enabled(d) || !isLast(d, name, pending) {
		return steps.Progress{}
	}
	if core.NeedsRepair(d.In, d.Next, name) {
		return steps.Progress{} // The change may be the repair.
	}
	requestLease(d)
	lease := observeLease(d, name)
	if lease.permitsChange() && recordOf(d, name) == nil {
		return steps.Progress{}
	}
	h := begin(d, name, lease)
	countLoss(h, lease)
	enter(d, h, next(h, factsOf(d, h, lease)))
	return progress(d, h, lease)
}

// AwaitSigned is Await for a signed operation, which has one more way to continue after a stop.
func AwaitSigned(d *steps.Decision, name string, pending func(other string) bool) steps.Progress {
	p := Await(d, name, pending)
	if p.Stuck != diag.None {
		p.Stuck = p.Stuck.With(remedy.Cancel.Then(remedy.Do("sign another with --skip-gates")).When("to change this machine anyway"))
	}
	return p
}

// enabled reports whether the cluster has an election that Ichor is to check.
func enabled(d *steps.Decision) bool {
	spec := d.In.Cluster.Object.Spec.Rollout.Workloads
	if !spec.On() || spec.Ignores(workload.ManagerLease) {
		return false
	}
	if !d.In.Workloads.Readable {
		return false // This is a forecast, or the agent has no client for it.
	}
	if d.Next.Bootstrap == nil || d.Etcd.ReadOnly() {
		return false // No controller manager can hold a lease.
	}
	return len(d.Wanted) > 1
}

// isLast reports whether no other controller manager is known to work after a machine's change.
func isLast(d *steps.Decision, name string, pending func(other string) bool) bool {
	if h := d.Next.Handover; h != nil && h.Failed {
		return h.Machine == name
	}
	return slices.Contains(d.Wanted, name) && !slices.ContainsFunc(others(d, name), pending)
}

func others(d *steps.Decision, name string) []string {
	return slices.DeleteFunc(slices.Clone(d.Wanted), func(other string) bool { return other == name })
}

func factsOf(d *steps.Decision, h *clusterstate.Handover, l lease) facts {
	unhealthy := func(other string) bool { return core.Unhealthy(d.In, d.Next, other) != "" }
	wait := core.Wait{Machine: h.Machine, Since: h.Since, Limit: d.In.Timing.ComeBack, Age: d.In.ElapsedAtLeast(h.Since)}
	if h.Phase == clusterstate.HandoverWaiting || h.Phase == clusterstate.HandoverReleasing {
		d.In.AwaitAged(wait)
	}
	return facts{
		lease:          l,
		othersHealthy:  !slices.ContainsFunc(others(d, h.Machine), unhealthy),
		justReleased:   h.Releases > 0 && wait.Age < d.In.Timing.Quiet,
		deadlinePassed: wait.Expired(),
	}
}

// progress returns what the caller does in the handover's phase.
func progress(d *steps.Decision, h *clusterstate.Handover, l lease) steps.Progress {
	switch h.Phase {
	case clusterstate.HandoverProved:
		return steps.Progress{}
	case clusterstate.HandoverReleasing:
		why := fmt.Sprintf("letting the controller manager's lease on %s expire, to test a changed one", h.Machine)
		return steps.Progress{Act: &core.Action{Kind: core.ActReleaseLease, Machine: h.Machine, Holder: l.identity, Why: diag.New(why)}}
	case clusterstate.HandoverTimedOut, clusterstate.HandoverFailed:
		return steps.Progress{Stuck: stopMessage(d, h, l)}
	}
	if l.state == unreadable {
		return steps.Progress{Wait: diag.Newf("cannot read the lease of the controller manager: %s", l.problem)}
	}
	return steps.Progress{Wait: diag.Newf("a changed controller manager must lead before the one on %s changes", h.Machine)}
}

// UnreadVerdict keeps a stop reported while the workloads cannot be read, when no machine is admitted
// as far as Await. It returns the zero Verdict otherwise.
func UnreadVerdict(d *steps.Decision) core.Verdict {
	h, t := d.Next.Handover, d.Next.Trial
	if h == nil || t == nil || t.Unread == nil {
		return core.Verdict{}
	}
	if !Stopped(d, h.Machine) {
		return core.Verdict{}
	}
	return core.Verdict{Reason: ReasonUnproved, Message: stopMessage(d, h, lease{state: unreadable, problem: t.Unread.Problem})}
}

func stopMessage(d *steps.Decision, h *clusterstate.Handover, l lease) diag.Message {
	cause := diag.New("no changed controller manager keeps the lease")
	remedies := []remedy.Remedy{remedy.Revert, remedy.Correct}
	switch {
	case h.Phase == clusterstate.HandoverTimedOut && l.state == unreadable:
		cause = diag.Newf("the lease of the controller manager cannot be read (%s)", l.problem)
		remedies = []remedy.Remedy{remedy.Do("repair the Kubernetes API")}
	case h.Phase == clusterstate.HandoverTimedOut:
		cause = diag.New("no changed controller manager has led within " + duration.Format(d.In.Timing.ComeBack))
		remedies = []remedy.Remedy{remedy.Do("repair the other control planes"), remedy.Revert, remedy.Correct}
	case h.Lost > 0:
		cause = diag.New("the changed controller manager stops whenever it leads")
		remedies = append(remedies, core.Logs(h.LostBy, string(render.ControllerManager)).When("to see why"))
	}
	remedies = append(remedies, remedy.Edit("add %s to spec.rollout.workloads.ignore", workload.ManagerLease))
	return diag.Newf("%s, so the last working one, on %s, is not changed", cause, h.Machine).With(remedies...)
}
