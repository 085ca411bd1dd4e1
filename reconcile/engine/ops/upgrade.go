package ops

import (
	"cmp"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

const stepPrepare = "prepare"

func checkUpgrade(s Situation) (refuse, wait diag.Message) {
	m, refuse := s.target(s.Spec.Node.MachineRef)
	if refuse != diag.None || skipsKubernetesSoak(s) {
		return refuse, diag.None
	}
	refuse, wait = upgrade.CheckSigned(s.Decision, m, upgradeSpec(s))
	return refuse, cmp.Or(wait, s.awaitWrites(m))
}

// skipsKubernetesSoak reports whether the operation only ends the wait of a Kubernetes version.
func skipsKubernetesSoak(s Situation) bool {
	return len(s.Op.Sent) == 0 && upgrade.SkipsKubernetesSoak(s.Decision, s.Spec.Node)
}

// upgradeSpec drops bootEntryChecked after a pause, because the default entry may have changed since.
func upgradeSpec(s Situation) *schema.NodeOperation {
	spec := *s.Spec.Node
	spec.BootEntryChecked = spec.BootEntryChecked && s.Op.Pause == 0
	return &spec
}

// lateUpgrade completes an upgrade once the agent has finished its machine.
func lateUpgrade(s Situation) diag.Message {
	name := s.Spec.Node.MachineRef.Name
	if core.FlightOf(s.Next, name).Node != nil || !upgrade.Arrived(s.Decision, name, s.Op, s.Spec.Node) {
		return diag.None
	}
	return diag.Newf("%s runs %s and is Ready", name, s.Spec.Node.Image)
}

// obsoleteUpgrade ends an upgrade whose image a commit has replaced, so that it does not hold the next one.
func obsoleteUpgrade(s Situation) diag.Message {
	if core.FlightOf(s.Next, s.Op.Target).Rollback != nil {
		return diag.None // The decision sees the previous commit for this machine.
	}
	seen, _ := s.In.Observed(s.Op.Target)
	declared := seen.Config.Installer.Image
	if declared == "" || declared == s.Spec.Node.Image {
		return diag.None
	}
	return diag.Newf("Git now declares %s for %s instead of %s", declared, s.Op.Target, s.Spec.Node.Image)
}

// nextUpgrade drives the state machine of package upgrade. If the operation pauses, the agent
// uncordons or finishes the machine as it does for an upgrade from Git.
func nextUpgrade(s Situation) move {
	m, refuse := s.target(s.Spec.Node.MachineRef)
	if refuse != diag.None {
		return move{Pause: refuse}
	}
	if skipsKubernetesSoak(s) {
		return move{Done: diag.Newf("Kubernetes %s no longer waits for another cluster; nothing was installed", upgrade.SkipKubernetesSoak(s.Decision))}
	}
	name, image := m.Metadata.Name, upgrade.Describe(s.Next, s.Op, s.Spec.Node)
	r := upgrade.AdvanceSigned(s.Decision, m, s.Op, upgradeSpec(s))
	upgrade.Report(s.Decision, name, r)
	switch n := core.FlightOf(s.Next, name).Node; {
	case r.None():
		return move{Done: diag.Newf("%s runs %s and is Ready", name, image)}
	case upgrade.Failed(r):
		return move{Pause: r.Message.Map(cancelBeforeRevert)}
	case r.AtGates:
		return move{Step: stepGates, Wait: r.Message}
	case !r.Active:
		held, _ := s.held(name, r.Message, diag.None)
		return held
	case n == nil || n.Operation != s.Op.Digest:
		return move{Step: stepPrepare, act: r.Action, Wait: r.Message}
	default:
		return move{Step: n.Phase, act: r.Action, Wait: r.Message}
	}
}

// cancelBeforeRevert completes a remedy that changes the image in Git. The operation names the old one, so it cannot be resumed.
func cancelBeforeRevert(r remedy.Remedy) remedy.Remedy {
	changesImage := remedy.Same(r, remedy.Revert) || remedy.Same(r, remedy.Correct)
	if changesImage {
		r.Steps = remedy.Cancel.Then(r).Steps
	}
	return r
}

// beforeInstall reports whether the machine still boots its old installation. Afterwards, the only
// safe step is the end.
func beforeInstall(s Situation) bool { return !upgrade.Installing(s.Next, s.Op.Digest) }

func describeUpgrade(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name := node.MachineRef.Name
	switch after := d.cluster.Object.Spec.Rollout.After; {
	case upgrade.OnlySkipsSoak(d.cluster, d.state, &node):
		d.step("Kubernetes %s no longer waits for %s; nothing is installed on %s", d.cluster.Object.Spec.KubernetesVersion, after.Cluster, name)
		return
	case after != nil && node.SkipGates:
		d.warn("the other machines then follow without waiting for %s; if %s already runs this version, only the wait for Kubernetes ends", after.Cluster, name)
	}
	if version := imagename.TagOf(node.Image); d.runsDeclared(name, version) {
		d.warn("%s already runs Talos %s, so this only reinstalls and reboots it; for another version, first commit and push spec.talosVersion", name, version)
	}
	d.step("%s pulls %s", name, node.Image)
	if m != nil && core.IsControlPlane(m) {
		d.away(name, "down", "until it is back")
		if b := steps.ActiveBackup(d.cluster); b != nil {
			d.step("backup %s takes a snapshot", b.Metadata.Name)
		} else {
			d.warn("the cluster has no active backup, so no snapshot is taken first")
		}
	}
	d.evacuates(name)
	if d.state != nil && d.state.Machines[name] != nil && d.state.Machines[name].InstalledOn != "" {
		d.step("%s first reboots, because an installer has already run on this boot", name)
	}
	d.step("%s runs the installer and reboots, with any config change in Git that needs a reboot or the new image; such a change is not tried first", name)
	if core.RebootMode(d.cluster.Object.Spec.Rollout, true) == talos.RebootPowercycle {
		d.warn("%s reboots through its firmware; detach any boot media first", name)
	}
	d.step("it has 20 minutes to be Ready with the new version, and is then uncordoned")
	d.overwrittenEntry(name, node)
	if node.AllowDowngrade {
		d.warn("a downgrade is refused if the older Talos cannot run the current config, Kubernetes version or etcd data")
	}
}

// runsDeclared reports whether a machine ran this version, with no other image due, when it was last observed.
func (d *description) runsDeclared(name, version string) bool {
	if d.state == nil || d.state.Machines[name] == nil {
		return false
	}
	m := d.state.Machines[name]
	return version != "" && m.TalosVersion == version && m.Upgrade == nil && core.FindCondition(m, "UpgradePending") == nil
}
