package upgrade

import (
	"cmp"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// A difference between Git and a node is not enough to start an upgrade. It may predate adoption
// or this version of Ichor, or be an operator's manual rollback.

// TrackRequests records the requests of a new commit and drops those that are fulfilled. It must
// run before the machines' conditions are updated.
func TrackRequests(d *steps.Decision) {
	trackFirstVersion(d)
	if previous := d.In.Previous(); previous != nil {
		requestChanges(d, previous)
	}
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		memory := d.Next.Machines[name]
		seen, _ := d.In.Observed(name)
		trackImages(memory, seen)
		trackBootEntry(d, name, seen)
		trackIdentity(d, m, seen)
		trackFailedEntry(memory, seen)
		if memory.Upgrade == nil && memory.InstalledOn == "" {
			continue
		}
		if seen.BootID != "" && seen.BootID != memory.InstalledOn {
			memory.InstalledOn = ""
			if memory.DefaultEntry != nil {
				memory.DefaultEntry.Image = ""
			}
		}
		inProgress := d.Next.FlightOf(name).Node != nil
		if memory.Removed || !inProgress && nothingToInstall(seen, memory.Upgrade) {
			memory.Upgrade = nil
		}
	}
	trackPromotion(d)
}

// nothingToInstall reports whether a machine shows that its request needs no install.
func nothingToInstall(seen core.Seen, request *clusterstate.UpgradeRequest) bool {
	return core.ImagesCompared(seen) && (!NeedsInstall(seen, request) || onlyDropsExtensions(seen, request))
}

// onlyDropsExtensions reports a request that no change of image made and that could never run, as
// for a machine that joined from a customized disk image.
func onlyDropsExtensions(seen core.Seen, request *clusterstate.UpgradeRequest) bool {
	target := seen.Config.Installer
	return request != nil && request.From == "" && seen.TalosVersion == target.Version && target.LosesExtensions(seen.Installation)
}

func requestChanges(d *steps.Decision, previous *core.Previous) {
	before, after := previous.Cluster.Object.Spec, d.In.Cluster.Object.Spec
	specs := map[string]schema.MachineSpec{} // by UUID, because the commit may rename machines
	for _, m := range previous.Cluster.Machines {
		specs[m.Spec.UUID] = m.Spec
	}
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		memory := d.Next.Machines[name]
		spec, existed := specs[m.Spec.UUID]
		if !existed || !enrolled(memory) {
			continue
		}
		if from := before.Target(spec).Image; from != after.Target(m.Spec).Image {
			restart(d)
			memory.Upgrade = cmp.Or(memory.Upgrade, &clusterstate.UpgradeRequest{From: from})
			if n := d.Next.FlightOf(name).Node; n != nil && phaseOf(n).stopped() && phaseOf(n) != secondDrainFailed {
				node{Decision: d, NodeUpgrade: n}.giveUp() // The machine need not respond.
			}
		}
		if before.KubernetesVersion != after.KubernetesVersion {
			restart(d).Kubernetes = true
		}
		// A patch can change an image too. That shows as a difference that is new with this commit.
		if previous.Compared(name) && !memory.BehindGit {
			Request(d, name)
		}
	}
}

// enrolled includes a machine that is still installing its first config.
func enrolled(memory *clusterstate.MachineState) bool {
	return (memory.Managed || memory.ConfigSentTo != "") && !memory.Removed
}

// Request permits the upgrades that a machine needs to match Git.
func Request(d *steps.Decision, name string) {
	seen, _ := d.In.Observed(name)
	if NeedsInstall(seen, nil) {
		RequestTalos(d, name)
	}
	if hasComponent(seen, behind) {
		current(d).Kubernetes = true
	}
}

// RequestTalos permits a Talos upgrade, unless the machine is known to need none.
func RequestTalos(d *steps.Decision, name string) {
	if seen, _ := d.In.Observed(name); seen.Config.Installer.Image != "" && (!core.ImagesCompared(seen) || NeedsInstall(seen, nil)) {
		current(d)
		memory := d.Next.Machines[name]
		memory.Upgrade = cmp.Or(memory.Upgrade, &clusterstate.UpgradeRequest{})
	}
}

// NeedsRequest reports whether a machine is behind Git and nothing permits its upgrade.
func NeedsRequest(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	memory := d.Next.Machines[name]
	if holdsImage(memory) {
		return true
	}
	if NeedsInstall(seen, nil) && memory.Upgrade == nil {
		return true
	}
	kubernetesRequested := d.Next.Upgrade != nil && d.Next.Upgrade.Kubernetes
	return (hasComponent(seen, behind) || mustLowerKubelet(d, seen)) && !kubernetesRequested
}

// current returns the cluster's upgrade, which it creates if there is none.
func current(d *steps.Decision) *clusterstate.Upgrade {
	if d.Next.Upgrade == nil {
		d.Next.Upgrade = &clusterstate.Upgrade{Since: d.In.Timestamp()}
	}
	return d.Next.Upgrade
}

// restart gives a new target its own count and its own snapshots.
func restart(d *steps.Decision) *clusterstate.Upgrade {
	u := current(d)
	u.Since = d.In.Timestamp()
	u.Done = 0
	return u
}

// Conditions returns the messages of a machine's UpgradePending and Ahead conditions. They do not
// name the machine, so that the status can group them.
func Conditions(d *steps.Decision, name string, seen core.Seen) (pending, newer diag.Message) {
	if core.TalosAhead(seen) || hasComponent(seen, ahead) {
		newer = diag.Newf("the machine runs a newer version than Git declares (%s); Ichor does not downgrade on its own", seen.Config.Upgrade)
		if d.Next.Machines[name].FailedEntry == nil {
			newer = newer.With(remedy.Edit("raise the version in Git"))
		}
		if core.TalosAhead(seen) {
			newer = newer.With(remedy.Run("ichor node upgrade MACHINE --allow-downgrade"))
		}
		newer = newer.With(undoRemedies(d, seen)...)
	}
	if installed := installedMessage(d, name); installed != "" {
		return diag.New(installed), newer
	}
	install := NeedsInstall(seen, d.Next.Machines[name].Upgrade)
	if !install && !hasComponent(seen, behind) && !holdsImage(d.Next.Machines[name]) {
		if newer == diag.None && seen.Config.Upgrade != "" {
			pending = diag.Newf("an image differs from Git (%s), and Ichor cannot tell which is newer", seen.Config.Upgrade).
				With(remedy.Do("change it with talosctl"), remedy.Revert)
		}
		return pending, newer
	}
	step := admit.Kubernetes
	if install {
		step = admit.Talos
	}
	next := cmp.Or(admit.Postponement(d, step), diag.New("it is queued"))
	switch f := d.Next.FlightOf(name); {
	case f.Node != nil || f.Component != nil:
		next = diag.New("it has started")
	case NeedsRequest(d, name):
		next = diag.New("no new commit requested it, so it starts with the next version change").
			With(remedy.Run("ichor node adopt MACHINE").When("to start it now"))
	}
	return diag.Newf("%s; %s", describeNeed(seen), next), newer
}

// describeNeed has the same words for both roles, so that the status shows one line for all machines.
func describeNeed(seen core.Seen) string {
	var targets []string
	if semver.Compare(seen.Config.Installer.Version, seen.TalosVersion) > 0 {
		targets = append(targets, "Talos "+seen.Config.Installer.Version)
	}
	if hasComponent(seen, behind) {
		targets = append(targets, "Kubernetes "+imagename.ReleaseOf(cmp.Or(seen.Config.Targets.APIServer, seen.Config.Targets.Kubelet)))
	}
	if len(targets) == 0 {
		return "an upgrade is needed (" + cmp.Or(seen.Config.Upgrade, seen.Config.Installer.Image) + ")"
	}
	return "an upgrade to " + strings.Join(targets, " and ") + " is needed"
}

// ForVersion adds --allow-downgrade to the upgrades that a message advises for a machine that is
// ahead of Git. They would be refused without it.
func ForVersion(seen core.Seen, message diag.Message) diag.Message {
	if !core.TalosAhead(seen) {
		return message
	}
	plain := remedy.Run("ichor node upgrade MACHINE")
	return message.Map(func(r remedy.Remedy) remedy.Remedy {
		if remedy.Same(r, plain) {
			return r.Flag("--allow-downgrade")
		}
		return r
	})
}
