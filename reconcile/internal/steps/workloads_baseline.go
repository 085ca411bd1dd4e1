package steps

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/regression"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// One baseline has at most maxBaseline entries, and those of a wave share maxBaselines, which bounds the state.
const maxBaseline, maxBaselines = 250, 3000

// changesMachine reports whether a call gives a machine another config or version, or drains it for that.
func changesMachine(d *Decision, a core.Action) bool {
	switch a.Kind {
	case core.ActTry, core.ActInstall, core.ActLegacyUpgrade:
		return true
	case core.ActSetImage:
		return a.Component != talos.Talos
	case core.ActCordon, core.ActEvict, core.ActReboot:
		view, op := d.In.Seen[a.Machine].Config, core.LockOwner(d.Next)
		staged := view.Persistent != "" && view.Persistent != view.Active && (op == nil || op.Action == schema.ActionReboot)
		return a.LastRound == nil && (staged || core.FlightOf(d.Next, a.Machine).Node != nil)
	}
	return false
}

// recordBaseline stores what works on a machine that is about to change. An earlier baseline that has
// not been met stays, so that no later commit hides a regression.
func recordBaseline(d *Decision, a core.Action) {
	name := a.Machine
	if !d.In.Workloads.Readable {
		keepChecks(d, func(c *statefile.WorkloadCheck) bool { return c.Machine != name })
		return
	}
	if !d.In.Cluster.Object.Spec.Rollout.Workloads.On() {
		return
	}
	c := core.WorkloadsOf(d.Next, name)
	renews := c != nil && c.Regressed && !c.Retried && (c.Reverted || restored(d, c))
	if renews { // What the revert did not repair stays reported, beside a new baseline.
		c.Before, c.Reverted = slices.DeleteFunc(c.Before, func(w statefile.Workload) bool { return !w.Worse }), d.In.Seen[name].Config.Wanted != c.Suspect
	}
	if c != nil {
		c.Target, c.Since = targetOf(d, name), time.Time{}
		if !c.Regressed || c.Retried {
			return
		}
		c.Retried = true
	}
	seen := d.In.Seen[name]
	if !core.RunsReady(seen) || d.Etcd.ReadOnly() || d.Next.Bootstrap == nil {
		return // What it runs now says nothing about the change.
	}
	scene, unread, read := workloadScene(d, &statefile.WorkloadCheck{Machine: name})
	if !read {
		return
	}
	if unread != "" {
		core.RaiseCondition(d.In, d.Next.Machines[name], core.WorkloadsUnchecked, "its workloads were not compared around its last change: "+unread)
		return
	}
	core.DropCondition(d.Next.Machines[name], core.WorkloadsUnchecked)
	if !slices.Contains(d.Next.Changed, name) && len(scene.Owners) > 0 {
		d.Next.Changed = append(d.Next.Changed, name)
	}
	working := regression.Baseline(scene, min(maxBaseline, maxBaselines/max(len(d.Plan.Actions), len(d.Next.Flights))))
	if c == nil && len(working) == 0 {
		return
	}
	if c == nil {
		c, renews = &statefile.WorkloadCheck{Machine: name, Target: targetOf(d, name)}, true
		d.Next.Workloads = append(d.Next.Workloads, c)
	}
	if addToBaseline(c, working); renews {
		c.Taken, c.BootID = core.Stamp(scene.Node.Heartbeat).Truncate(time.Second), scene.Node.BootID
		c.Config, c.Versions, c.Placement, c.Component = seen.Config.Active, versionsOf(seen), placementOf(d, name), upgradedBy(d, a)
	}
}

// upgradedBy returns the last component of the step that a call belongs to, or "".
func upgradedBy(d *Decision, a core.Action) string {
	if a.Component == "" && core.FlightOf(d.Next, a.Machine).Node != nil {
		return string(talos.Talos)
	}
	if c := core.FlightOf(d.Next, a.Machine).Component; c != nil {
		changes := core.ImageChanges(c)
		return string(changes[len(changes)-1].Component)
	}
	return string(a.Component)
}

func addToBaseline(c *statefile.WorkloadCheck, more []statefile.Workload) {
	for _, w := range more {
		if len(c.Before) < maxBaseline && !slices.ContainsFunc(c.Before, func(had statefile.Workload) bool { return had.Kind == w.Kind && had.Name == w.Name }) {
			c.Before = append(c.Before, w)
		}
	}
}

// awaitDisplaced keeps a drained machine up until its pods have started on the machines that already
// have the change. A fault of their storage shows only then. If that takes long, the receiving machines
// get a check that holds this one, which is uncordoned meanwhile.
func awaitDisplaced(d *Decision, name string) Progress {
	c := core.WorkloadsOf(d.Next, name)
	if c == nil || !d.In.Workloads.Readable || core.Affected(d.Next, name) || core.RollingBack(d.Next) {
		return Progress{}
	}
	scene, unread, read := workloadScene(d, c)
	if !read {
		return Progress{Wait: "reading the workloads of " + name}
	}
	unstarted, receivers := regression.Unstarted(scene, c), map[string]string{}
	for node := range unstarted {
		if other, _ := nodeNamed(d.In.Kubernetes, node); other != "" && hasChangeOf(d, other, name) {
			receivers[other] = node
		}
	}
	if len(receivers) == 0 || unread != "" {
		return Progress{}
	}
	names := slices.Sorted(maps.Keys(receivers))
	if c.Drained = cmp.Or(c.Drained, d.In.Timestamp()); d.In.Elapsed(core.WorkloadsMoment(name), c.Drained) >= d.In.Timing.Patience {
		for _, other := range names {
			received(d, other, c, unstarted[receivers[other]])
		}
	}
	return Progress{Wait: fmt.Sprintf("waiting for the pods of %s to start on %s", name, names[0])}
}

// hasChangeOf reports whether other already runs what a drained machine is about to get.
func hasChangeOf(d *Decision, other, drained string) bool {
	m, seen := d.In.Cluster.Machine(other), d.In.Seen[other]
	if m == nil || !d.Excluded(m).None() || !slices.Contains(d.Next.Changed, other) {
		return false
	}
	if n := core.FlightOf(d.Next, drained).Node; n != nil {
		return seen.TalosVersion == n.Version && d.Next.Machines[other].Upgrade == nil
	}
	return seen.Config.Active != "" && seen.Config.Active == seen.Config.Wanted
}

// received makes a machine answer for the pods that it got from the drain of another.
func received(d *Decision, name string, from *statefile.WorkloadCheck, owners []statefile.Workload) {
	c := core.WorkloadsOf(d.Next, name)
	if c == nil {
		c = &statefile.WorkloadCheck{Machine: name, Taken: from.Taken, Placement: placementOf(d, name), Target: targetOf(d, name)}
		if core.FlightOf(d.Next, from.Machine).Node == nil {
			c.Versions = versionsOf(d.In.Seen[name])
		}
		d.Next.Workloads = append(d.Next.Workloads, c)
	}
	c.From, c.Holds = from.Machine, true
	addToBaseline(c, owners)
	for n, w := range c.Before {
		c.Before[n].Worse = w.Worse || slices.Contains(owners, w)
	}
}

// restored reports whether a machine runs what it ran at its baseline.
func restored(d *Decision, c *statefile.WorkloadCheck) bool {
	seen, responds := d.In.Observed(c.Machine)
	return responds && c.Config != "" && c.Config == seen.Config.Active && c.Versions == versionsOf(seen)
}

// reverted reports whether the change can reach no further machine. Ichor does not downgrade, so a
// machine stays ahead of a reverted version.
func reverted(d *Decision, c *statefile.WorkloadCheck) bool {
	seen := d.In.Seen[c.Machine]
	awaits := func(m *schema.TalosMachine) bool {
		name := m.Metadata.Name
		view, unchanged := d.In.Seen[name].Config, name == c.From || !slices.Contains(d.Next.Changed, name)
		return unchanged && d.Excluded(m).None() && (view.Wanted != view.Active || core.FindCondition(d.Next.Machines[name], core.ConditionUpgradePending) != nil)
	}
	if c.From != "" && !awaitsChange(d, c) && !slices.ContainsFunc(d.In.Cluster.Machines, awaits) {
		return true // No further machine awaits the change.
	}
	return seen.Reverted || restored(d, c) || c.Versions != versionsOf(seen) && core.FindCondition(d.Next.Machines[c.Machine], core.ConditionAhead) != nil
}

// awaitsChange reports whether Git has something for a machine that it did not have at its last change.
func awaitsChange(d *Decision, c *statefile.WorkloadCheck) bool {
	view := d.In.Seen[c.Machine].Config
	upgrade := Retargeted(d, c) && core.FindCondition(d.Next.Machines[c.Machine], core.ConditionUpgradePending) != nil
	return view.Wanted != "" && (upgrade || view.Wanted != view.Active && !view.BareSame)
}

// Retargeted reports whether Git has declared other versions for a machine since its last change.
func Retargeted(d *Decision, c *statefile.WorkloadCheck) bool {
	return c.Target != targetOf(d, c.Machine)
}

func versionsOf(seen core.Seen) string {
	images := seen.Config.Images
	return shortDigest(seen.TalosVersion, seen.Installation.Schematic, images.APIServer, images.ControllerManager, images.Scheduler, images.Kubelet)
}

func targetOf(d *Decision, name string) string {
	view := d.In.Seen[name].Config
	return shortDigest(view.Installer.Image, view.Targets)
}

// placementOf covers only the labels and taints that Git sets. Those of a feature discovery
// disappear with a device, and must not excuse its DaemonSet.
func placementOf(d *Decision, name string) string {
	var labels, taints map[string]string
	if active := d.In.Seen[name].Active; active != nil && active.K8sNodeConfig() != nil {
		labels, taints = active.K8sNodeConfig().Labels(), active.K8sNodeConfig().Taints()
	}
	return shortDigest(labels, taints, cmp.Or(d.Next.Machines[name].Node, &statefile.NodeMetadata{}).Owned)
}

func shortDigest(parts ...any) string {
	return fmt.Sprintf("%.6x", sha256.Sum256(fmt.Appendln(nil, parts...)))
}
