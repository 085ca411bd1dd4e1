package steps

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/statefile"
)

// The workload check is not a step of a rollout or an upgrade. It records a baseline before any call
// that changes a machine, compares once no work advances there, and holds the other machines meanwhile.
// Its findings are not among a machine's problems, which would relax the guards as for a repair.

// workloadResult is one comparison. unread is why none could be made.
type workloadResult struct {
	findings []regression.Finding
	unread   string
}

// WorkloadHold returns why a machine must wait for the workloads of another, or "". regressed is set
// if that wait has timed out.
func WorkloadHold(d *Decision, name string) (why string, regressed bool) {
	compareWorkloads(d)
	switch c := core.HeldBy(d.Next, name); {
	case c == nil:
		return "", false
	case c.Regressed:
		return fmt.Sprintf("workloads are worse since %s changed", c.Machine), true
	default:
		return fmt.Sprintf("the workloads of %s must recover first", c.Machine), false
	}
}

// TrackWorkloads updates the checks and their status. It runs once the decision has its calls.
func TrackWorkloads(d *Decision) {
	compareWorkloads(d)
	if was := d.In.State; was.Ready.Status && was.Upgrade == nil && d.Next.Workloads == nil || !d.In.Cluster.Object.Spec.Rollout.Workloads.On() {
		d.Next.Changed = nil
	}
	for _, a := range d.Plan.Actions {
		if changesMachine(d, a) {
			recordBaseline(d, a)
		}
	}
	reportWorkloads(d)
}

// acceptRegression ends the hold of a machine, because an operator has signed for that.
func acceptRegression(d *Decision, name string) {
	keepChecks(d, func(c *statefile.WorkloadCheck) bool { return c.Machine != name || !c.Regressed && c.From == "" })
}

func keepChecks(d *Decision, keep func(*statefile.WorkloadCheck) bool) {
	var kept []*statefile.WorkloadCheck
	for _, c := range d.Next.Workloads {
		if keep(c) {
			kept = append(kept, c)
		}
	}
	d.Next.Workloads = kept
}

// compareWorkloads ends the checks that pass. It runs again whenever a hold is asked for, so that the
// next machine starts in the decision in which the last one finishes.
func compareWorkloads(d *Decision) {
	keepChecks(d, func(c *statefile.WorkloadCheck) bool {
		m := d.In.Cluster.Machine(c.Machine)
		switch _, done := d.checked[c.Machine]; {
		case m == nil || !d.Excluded(m).None() || !d.In.Cluster.Object.Spec.Rollout.Workloads.On():
			return false
		case done:
			return true
		case !d.In.Workloads.Readable:
			return c.Holds && awaitsChange(d, c) && !c.Retried // A forecast assumes that the next change is a repair.
		case beingChanged(d.Next, c.Machine):
			c.Since, c.Holds = time.Time{}, c.Holds && (c.Regressed || c.From != "")
			return true
		}
		return !passes(d, c)
	})
}

// beingChanged reports whether work advances on a machine.
func beingChanged(s *statefile.State, name string) bool {
	f, op := core.FlightOf(s, name), core.LockOwner(s)
	upgrading := (f.Node != nil || f.Component != nil) && core.Stopped(statefile.Flight{Node: f.Node, Component: f.Component}).None()
	return f.Intent != nil || f.Rollback != nil || core.Advances(f.Rollout) || upgrading || op != nil && op.Target == name
}

// passes compares the workloads of a machine on which no work advances.
func passes(d *Decision, c *statefile.WorkloadCheck) bool {
	name, seen, spec := c.Machine, d.In.Seen[c.Machine], d.In.Cluster.Object.Spec.Rollout.Workloads
	if restored(d, c) && !c.Regressed {
		return true // The change was not made, or has been undone.
	}
	c.Drained, c.Holds = time.Time{}, !reverted(d, c) && !d.Etcd.ReadOnly() && (!c.Reverted || c.Retried)
	if _, responds := d.In.Observed(name); !responds || !core.RunsReady(seen) || d.Etcd.ReadOnly() {
		if c.Regressed && !slices.ContainsFunc(c.Before, func(w statefile.Workload) bool { return w.Worse && !spec.Ignores(w.Name) }) {
			return true
		}
		// A machine that stays down has its own status and guards.
		down := core.FindCondition(d.Next.Machines[name], core.ConditionDown)
		stays := core.NeedsRepair(d.In, d.Next, name) || down != nil && d.In.Now.Sub(down.Since) >= d.In.Timing.Patience
		c.Since, c.Holds = time.Time{}, c.Holds && (c.Regressed || !stays)
		return false
	}
	scene, unread, read := workloadScene(d, c)
	if !read {
		return false
	}
	result := workloadResult{unread: unread}
	if unread == "" {
		if result.findings = regression.Compare(scene, c); len(result.findings) == 0 {
			return true
		}
	}
	d.checked[name] = result
	if c.Reverted && (!c.Retried || unread == "" && !slices.ContainsFunc(result.findings, func(f regression.Finding) bool { return !f.Worse })) {
		c.Since, c.Holds, c.Retried = time.Time{}, false, false
		return false
	}
	readAgain := unread == "" && d.In.Record(name).Ready.Reason == core.WorkloadsUnchecked
	if readAgain || d.Next.Lock != nil || scene.Node.CordonedBy != "" {
		c.Since = time.Time{} // The pods have not had their time yet.
		return false
	}
	if c.Since = cmp.Or(c.Since, d.In.Timestamp()); unread == "" && workloadsOverdue(d, c) {
		c.Regressed, c.Retried, c.Reverted = true, false, false
		if !restored(d, c) {
			c.Suspect = seen.Config.Active
		}
		for _, f := range result.findings {
			c.Before[slices.Index(c.Before, f.Workload)].Worse = true
		}
	}
	return false
}

func workloadsOverdue(d *Decision, c *statefile.WorkloadCheck) bool {
	limit := d.In.Cluster.Object.Spec.Rollout.Workloads.Limit()
	return !c.Since.IsZero() && d.In.Elapsed(core.WorkloadsMoment(c.Machine), c.Since) >= limit && !d.In.Stabilizing(c.Machine)
}

// workloadScene returns what a check compares, or why that cannot be read. If read is false, it has
// requested another decision.
func workloadScene(d *Decision, c *statefile.WorkloadCheck) (_ regression.Scene, unread string, read bool) {
	view, w := d.In.Kubernetes, d.In.Workloads
	if d.In.RequestKubernetes(); view == nil {
		return regression.Scene{}, "", false
	}
	node, known := view.Nodes[c.Machine]
	if !known || view.Problem != "" {
		return regression.Scene{}, cmp.Or(view.Problem, "no Kubernetes Node matches "+c.Machine), true
	}
	owners, unasked := regression.Owners(c), func(ref workload.Ref) bool { return !slices.Contains(w.Query.Owners, ref) }
	if w.Problem == "" && (!slices.Contains(w.Query.Nodes, node.Name) || slices.ContainsFunc(owners, unasked)) {
		d.Plan.NeedWorkloads = d.Plan.NeedWorkloads.Merge(workload.Query{Nodes: []string{node.Name}, Owners: owners})
		return regression.Scene{}, "", false
	}
	reduced := false
	for _, other := range view.Nodes {
		reduced = reduced || other.Name != node.Name && other.Ready != kube.Yes || other.Unschedulable && other.CordonedBy == ""
	}
	return regression.Scene{
		Reduced: reduced, View: w.View, Node: node, Quiet: d.In.Timing.Quiet, Ignores: d.In.Cluster.Object.Spec.Rollout.Workloads.Ignores,
		Moved: c.Placement != placementOf(d, c.Machine), Down: func(name string) bool { _, other := nodeNamed(view, name); return other.Ready != kube.Yes },
	}, w.Problem, true
}

// nodeNamed returns a Node, and its machine if it has one.
func nodeNamed(view *core.KubernetesView, name string) (machine string, _ kube.Node) {
	if node, known := view.Nodes[name]; known && node.Name == name {
		return name, node
	}
	for machine, node := range view.Nodes {
		if node.Name == name {
			return machine, node
		}
	}
	if n := slices.IndexFunc(view.Strangers, func(node kube.Node) bool { return node.Name == name }); n >= 0 {
		return "", view.Strangers[n]
	}
	return "", kube.Node{}
}
