package opplan

import (
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// gates describes the health gates and storage checks before a drain.
func (d *description) gates(name string) {
	spec, removal := d.cluster.Object.Spec.Rollout, d.spec.Node.Action == schema.ActionRemove
	accepts := d.spec.Node.SkipGates && d.spec.Node.Action == schema.ActionReboot
	if accepts && d.state != nil && trial.Acceptable(d.state, name) {
		d.warn("the workloads of %s are accepted as they are, and the change continues to the next machine", name)
	}
	if d.spec.Node.SkipGates && !healthgate.HasStorage(spec) && !healthgate.Ungated(d.cluster.Object) {
		d.warn("if the cluster runs Longhorn or Ceph, Ichor does not wait for it, and moves no replicas")
	}
	names := healthgate.Names(spec)
	if names == "" {
		return
	}
	if d.spec.Node.SkipGates {
		d.warn("these health gates are skipped, and no storage replicas are moved: %s", names)
		return
	}
	d.step("it waits for the health gates (%s), and pauses if one times out", names)
	if healthgate.Evicts(spec, removal) {
		d.step("Longhorn moves its replicas off %s, within %s", name, duration.Format(spec.Storage.Limit()))
	} else if d.spec.Node.Action == schema.ActionEtcdRejoin && healthgate.Evicts(spec, true) {
		d.step("if the wipe would erase a volume's last replica, Longhorn first moves it off %s, within %s", name, duration.Format(spec.Storage.Limit()))
	}
	if removal && spec.Storage != nil && spec.Storage.RookCeph != nil {
		d.warn("the removal pauses if %s has Ceph OSDs; remove them with Rook first", name)
	}
}

func describeReboot(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name, controlPlane := node.MachineRef.Name, m != nil && core.IsControlPlane(m)
	switch {
	case d.failing(name):
		d.step("it starts when %s has failed for 2 minutes, or is Ready again", name)
	case controlPlane:
		d.step("it starts when %s is Ready and all etcd members are healthy", name)
	case d.spec.Node.SkipDrain || !steps.PodsCanMoveAsDeclared(d.cluster, d.state, name):
		d.step("it starts when %s is Ready", name)
	default:
		d.step("it starts when %s is Ready and another node can take its pods", name)
	}
	if controlPlane {
		d.away(name, "down", "until it is back")
	}
	if d.undrainedUnderAlarm(name) {
		d.warn("if the cluster has a virtual IP, %s cannot hold it again until the etcd alarm is disarmed; the address goes down when the last control plane restarts", name)
	}
	d.evacuates(name)
	d.step("%s is rebooted once", name)
	if d.state != nil && d.state.SharedWait == nil && d.state.Machines[name] != nil && d.state.Machines[name].Withheld != "" {
		unlessHeld := ""
		if d.state.Trial != nil {
			unlessHeld = ", unless the workload check holds it"
		}
		d.warn("%s boots the config change that has been waiting for its reboot%s", name, unlessHeld)
	}
	back := "be Ready"
	if controlPlane {
		back = "be Ready as an etcd member"
	}
	d.step("it has 20 minutes to report a new boot ID and %s; Ichor then removes any cordon that it set", back)
}

func describeRestartService(d *description, _ *schema.TalosMachine, node schema.NodeOperation) {
	name, service := node.MachineRef.Name, node.Service
	if service == "kubelet" {
		service = "the kubelet"
	}
	d.step("Talos restarts %s on %s", service, name)
	d.step("it completes when %s is running and healthy and the Node is Ready, after at least 15s", service)
	if node.Service != "kubelet" {
		d.warn("Talos 1.13 can restart only the kubelet; for %s, the operation pauses with the error from Talos", service)
	}
}

func describeRetry(d *description) {
	name := d.spec.Node.MachineRef.Name
	d.target(d.spec.Node.MachineRef)
	d.step("the rollout or upgrade that has stopped at %s makes one more attempt, with its usual drain, windows and checks", name)
	d.step("if that succeeds, it continues with the other machines; the operation itself completes before the attempt")
	if d.state == nil {
		return
	}
	if why := ops.NothingToRetry(d.state, name); why != diag.None {
		d.refuse(why)
	}
}

func describeShutdown(d *description, m *schema.TalosMachine, node schema.NodeOperation) {
	name, controlPlane := node.MachineRef.Name, m != nil && core.IsControlPlane(m)
	switch {
	case controlPlane && len(d.controlPlanes()) > 1:
		d.step("it starts when etcd is healthy and keeps quorum without %s; %s does not have to be Ready", name, name)
	case !controlPlane && !d.spec.Node.SkipDrain:
		d.step("it starts when another node can take the pods of %s; %s does not have to be Ready", name, name)
	}
	d.evacuates(name)
	d.step("%s is shut down once", name)
	d.step("once the machine is off, the operation stays in phase ShutDown without blocking others; it completes when you power %s on again", name)
	if controlPlane {
		d.away(name, "off", "until you power it on again")
		if len(d.controlPlanes()) > 2 {
			d.warn("while %s is off, no operation can take down another control plane", name)
		}
	}
}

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
	return version != "" && m.TalosVersion == version && m.Upgrade == nil && readout.Find(m, "UpgradePending") == nil
}
