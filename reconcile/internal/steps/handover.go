package steps

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// A standby controller manager is healthy even with settings that are fatal once it leads. Before
// the last one with the old settings changes, another must therefore have led for a while.

const (
	// maxLost is how often a changed controller manager may lose the lease again, and maxReleases how
	// often the old one may win it back.
	maxLost, maxReleases = 2, 12
	// leaseDuration is how long the lease of a leader that has stopped stays valid, by default.
	leaseDuration = 15 * time.Second
)

// ReasonManagerUnproved is the status of a change that AwaitHandover has stopped.
const ReasonManagerUnproved = "ControllerManagerUnproved"

// AwaitHandover is done once the controller manager of a machine may change. pending reports whether
// another control plane still awaits the same change. The caller must be free to plan a call.
func AwaitHandover(d *Decision, name string, pending func(other string) bool) Progress {
	others := slices.DeleteFunc(slices.Clone(d.Wanted), func(other string) bool { return other == name })
	spec, w := d.In.Cluster.Object.Spec.Rollout.Workloads, d.In.Workloads
	if !w.Readable || !spec.On() || spec.Ignores(workload.ManagerLease) || len(others) == 0 || len(others) == len(d.Wanted) ||
		!isLastManager(d, name, others, pending) || core.NeedsRepair(d.In, d.Next, name) || d.Etcd.ReadOnly() {
		return Progress{}
	}
	if !w.Query.Manager && w.Problem == "" {
		d.Plan.NeedWorkloads.Manager = true
		return Progress{Wait: "reading the lease of the controller manager"}
	}
	if h := d.Next.Handover; w.Problem != "" && h != nil && h.Machine == name {
		return unreadLease(d, h, w.Problem)
	}
	lease := w.View.Manager
	if w.Problem != "" || lease == nil {
		return Progress{}
	}
	holder := machineOfHolder(d, lease.Holder)
	node, _ := core.NodeOf(d.In, cmp.Or(holder, name))
	if holder == "" && lease.Holder != "" || node.Heartbeat.Sub(lease.Renewed) > d.In.Timing.Patience && managerRuns(d, name) {
		return Progress{} // The leader runs elsewhere, or these controller managers do not use the lease.
	}
	h := d.Next.Handover
	if h == nil || h.Machine != name {
		h = &statefile.Handover{Machine: name, Commit: d.In.Cluster.Commit}
	}
	leads := holder != "" && lease.Renewed.Sub(lease.Acquired) >= d.In.Timing.Quiet/3 && node.Heartbeat.Sub(lease.Renewed) < leaseDuration
	if holder != name && leads && managerRuns(d, holder) {
		h.Leader, h.Failed = "", false
		return Progress{}
	}
	if d.Next.Handover = h; h.Leader != "" && h.Leader != holder {
		h.Lost, h.LostBy = h.Lost+1, h.Leader
	}
	if h.Leader = holder; holder == name {
		h.Leader = ""
	}
	unhealthy := slices.ContainsFunc(others, func(other string) bool { return core.Unhealthy(d.In, d.Next, other) != "" })
	switch {
	case h.Lost >= maxLost || h.Releases >= maxReleases:
		h.Failed = true
		return Progress{Stuck: handoverFailure(d, h)}
	case holder != name || !leads || unhealthy || d.In.Now.Sub(h.ReleasedAt).Abs() < d.In.Timing.Quiet/3:
		return Progress{Wait: fmt.Sprintf("a changed controller manager must lead before the one on %s changes", name)}
	}
	h.Releases, h.ReleasedAt = h.Releases+1, d.In.Timestamp()
	return Progress{Act: &core.Action{Kind: core.ActReleaseLease, Machine: name, Owner: lease.Holder,
		Why: fmt.Sprintf("moving the controller manager's lease off %s, to test a changed one", name)}}
}

// RestartedByHandover reports whether a machine's quiet period began when its controller manager lost the lease to a release.
func RestartedByHandover(d *Decision, name string) bool {
	h, unhealthy := d.Next.Handover, d.Next.Machines[name].Unhealthy
	return h != nil && h.Machine == name && h.Releases > 0 && unhealthy != nil && unhealthy.Since.Sub(h.ReleasedAt).Abs() < d.In.Timing.Quiet
}

// isLastManager reports whether no other controller manager is known to work after a machine's change.
func isLastManager(d *Decision, name string, others []string, pending func(other string) bool) bool {
	if h := d.Next.Handover; h != nil && h.Failed {
		return h.Machine == name
	}
	return !slices.ContainsFunc(others, pending)
}

// unreadLease keeps a failed read from ending a handover that has begun or failed.
func unreadLease(d *Decision, h *statefile.Handover, problem string) Progress {
	if h.Failed {
		return Progress{Stuck: handoverFailure(d, h)}
	}
	why := "cannot read the lease of the controller manager: " + problem
	if !h.ReleasedAt.IsZero() && d.In.Now.Sub(h.ReleasedAt) < d.In.Timing.ComeBack {
		return Progress{Wait: why}
	}
	return Progress{Stuck: fmt.Sprintf("%s; repair the Kubernetes API, or add %s to spec.rollout.workloads.ignore", why, workload.ManagerLease)}
}

func handoverFailure(d *Decision, h *statefile.Handover) string {
	what := "no changed controller manager takes the lease"
	if h.LostBy != "" {
		what = fmt.Sprintf("the changed controller manager stops whenever it leads (see %s)", core.LogsCommand(d.In, h.LostBy, string(talos.ControllerManager)))
	}
	return fmt.Sprintf("%s, so the last working one, on %s, is not changed; revert or correct the commit, or add %s to spec.rollout.workloads.ignore",
		what, h.Machine, workload.ManagerLease)
}

func managerRuns(d *Decision, name string) bool {
	return slices.ContainsFunc(d.In.Seen[name].StaticPods, func(pod talos.StaticPod) bool { return pod.Name == string(talos.ControllerManager) && pod.Ready })
}

func machineOfHolder(d *Decision, identity string) string {
	host, _, _ := strings.Cut(identity, "_")
	for _, name := range d.Wanted {
		short, _, _ := strings.Cut(host, ".")
		if own, _, _ := strings.Cut(d.In.Hostname(name), "."); host != "" && strings.EqualFold(own, short) {
			return name
		}
	}
	return ""
}

// TrackHandover gives a new commit new attempts, and drops the record once the cluster is in sync. After a
// failure, it stays while a control plane is ahead of Git, because a revert does not downgrade that one.
func TrackHandover(d *Decision) {
	h := d.Next.Handover
	if h == nil {
		return
	}
	ahead := slices.ContainsFunc(d.Wanted, func(name string) bool { return core.FindCondition(d.Next.Machines[name], core.ConditionAhead) != nil })
	switch inSync := d.In.State.Ready.Status && d.In.State.Upgrade == nil; {
	case inSync && !(h.Failed && ahead), !slices.Contains(d.Wanted, h.Machine), !h.Failed && h.Commit != d.In.Cluster.Commit:
		d.Next.Handover = nil
	case h.Commit != d.In.Cluster.Commit:
		*h = statefile.Handover{Machine: h.Machine, Commit: d.In.Cluster.Commit, Failed: true}
	}
}
