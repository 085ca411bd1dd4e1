package validate

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// ruleInstaller only warns, because it cannot see the machines. The agent holds a harmful install.
const ruleInstaller = "installer"

// installField returns the position of the setting that selects a machine's installer.
func installField(cluster *schema.TalosCluster, m *schema.TalosMachine) schema.Position {
	if own := m.Spec.Install; own != nil && (own.Image != "" || own.Schematic != nil) {
		return place(&m.Source, "spec.install")
	}
	return place(&cluster.Source, "spec.install")
}

// checkInstallerName finds a factory image for a platform that does not exist.
func (r renderedMachine) checkInstallerName() {
	if !r.Installer.Declared {
		return
	}
	name, fromFactory := imagename.Parse(r.Installer.Image)
	if fromFactory && !imagename.HasInstaller(name.Platform) {
		r.groups.add(r.machine, ruleInstaller, Warning, installField(r.cluster, r.machine), fmt.Sprintf(
			"Talos has no platform %q; use one of %s (Proxmox is nocloud)", r.Redact(name.Platform), strings.Join(imagename.Platforms(), ", ")))
	}
}

// checkInheritedSchematic finds a machine's own image that gets the ID of the cluster's schematic,
// although it is not from the cluster's factory. Only a factory serves such an image.
func (r renderedMachine) checkInheritedSchematic() {
	own, shared := r.machine.Spec.Install, r.cluster.Spec.Install
	if own == nil || own.Schematic != nil || shared.Schematic == nil {
		return
	}
	if !strings.HasPrefix(r.Installer.Image, own.Image+"/"+shared.Schematic.ID) {
		return // The machine has no image of its own, or that or a patch names the schematic.
	}
	factories := []string{path.Dir(schema.FactoryInstaller), path.Dir(shared.Image)}
	if slices.Contains(factories, path.Dir(own.Image)) {
		return
	}
	r.groups.add(r.machine, ruleInstaller, Warning, place(&r.machine.Source, "spec.install.image"), fmt.Sprintf(
		"the ID of the cluster's schematic is appended to %s, which works only if that is an Image Factory; "+
			"for a self-built installer, move spec.install.schematic from the cluster to the machines that use it; "+
			"for a factory, repeat it on this machine", own.Image))
}

// checkSchematicsUsed reports a cluster's schematic that every machine overrides. Each machine's cluster must have one.
func checkSchematicsUsed(machines []renderedMachine) {
	used := map[*schema.TalosCluster]bool{}
	for _, r := range machines {
		if r.cluster.Spec.Install.Schematic.ID == r.Installer.Schematic {
			used[r.cluster] = true
		}
	}
	for _, r := range machines {
		if r.cluster.Spec.Install.Schematic.ID != "" && !used[r.cluster] {
			r.reportOverride()
		}
	}
}

func (r renderedMachine) reportOverride() {
	if at, patched := r.Patched[r.Images.Installer]; patched {
		r.groups.add(r.machine, ruleInstaller, Warning, at,
			"the cluster's schematic has no effect, because the patch sets another installer; to use spec.install.schematic, remove the image from the patch")
		return
	}
	r.groups.add(r.machine, ruleInstaller, Warning, place(&r.cluster.Source, "spec.install.schematic"),
		"the cluster's schematic has no effect, because the machine or a patch names another; to use it, remove that schematic, or the ID from that image")
}

// checkInstallerChange compares a machine's installer with the one that it had in the old cluster.
func (r renderedMachine) checkInstallerChange(old *schema.TalosCluster, from render.Installer, dead deadSet) {
	warn := func(message string) {
		r.groups.add(r.machine, ruleInstaller, Warning, installField(r.cluster, r.machine), r.Redact(message))
	}
	to := r.Installer
	install := installation.Next(r.cluster, r.machine, talos.Observation{Installation: installation.Assumed(from)}, to)
	switch losses := install.Losses(); {
	case len(losses) == 0:
	case losses[0].Of == installation.Extensions: // Only the state shows whether this is the revert of an image that has failed.
		warn("the default installer lacks the extensions of the previous one, so it is installed only as the revert of the machine's " +
			"last upgrade; to drop them at another time, declare an empty schematic")
	default:
		warn(losses[0].Message("judging by its previous installer, the machine"))
	}
	if to.Boot.KernelArgs != from.Boot.KernelArgs && !reachGRUB(to) {
		warn("on a machine that boots with GRUB, the schematic's kernel arguments have no effect; " + installation.GRUBRemedy)
	}
	if r.missesNewSchematic(old) && !dead.has(r, "spec.install.schematic") {
		r.reportOverride()
	}
}

// reachGRUB reports whether GRUB would boot with all arguments of the installer's schematic.
func reachGRUB(installer render.Installer) bool {
	fromConfig := strings.Fields(installer.Options.KernelArgs)
	missing := func(arg string) bool { return !slices.Contains(fromConfig, arg) }
	return installer.Options.ImageCmdline || !slices.ContainsFunc(installer.Boot.Args(), missing)
}

// missesNewSchematic reports whether an image hides a change to the cluster's schematic. A machine's own file is deliberate.
func (r renderedMachine) missesNewSchematic(old *schema.TalosCluster) bool {
	was, is := old.Spec.Install.Schematic, r.cluster.Spec.Install.Schematic
	if is == nil || is.ID == r.Installer.Schematic {
		return false
	}
	if own := r.machine.Spec.Install; own != nil && own.Schematic != nil {
		return false
	}
	return was == nil || was.ID != is.ID
}

// withoutRepeats drops a rule's findings that both the fleet and its change have caused.
func withoutRepeats(findings []Finding, rule string) []Finding {
	type cause struct {
		at   schema.Position
		text string
	}
	reported := map[cause]bool{}
	return slices.DeleteFunc(findings, func(f Finding) bool {
		key := cause{f.Position, f.cause}
		repeated := f.Rule == rule && reported[key]
		reported[key] = true
		return repeated
	})
}
