// Package installation compares the system that a machine runs with the one that an installer would leave.
package installation

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// Install is one run of an installer on one machine.
type Install struct {
	Cluster *schema.TalosCluster
	Machine *schema.TalosMachine
	// On is what the machine runs now.
	On        render.Installation
	Installer render.Installer
	// Options are from the config that the installer reads. That is the active one, never a staged one.
	Options render.InstallOptions
	// First is set if the machine runs from a boot medium.
	First bool
	// Original is the machine's platform before an upgrade that is not known to have kept it, or "".
	Original string
	// Returns is set if the machine has worked with the installer's schematic before its last install.
	Returns bool
}

// Next returns the next install of an observed machine, if it has the declared config by then.
func Next(cluster *schema.TalosCluster, m *schema.TalosMachine, seen talos.Observation, installer render.Installer) Install {
	first := seen.Mode == talos.ModeMaintenance && seen.Preinstalled != fact.Yes
	return Install{Cluster: cluster, Machine: m, On: seen.Installation, Installer: installer, Options: installer.Options, First: first}
}

// Assumed describes a machine of which only the declared installer is known.
func Assumed(installer render.Installer) render.Installation {
	on := Install{Installer: installer}.Result()
	if on.Platform == imagename.Metal {
		on.Platform = "" // That is the default, which a machine from a cloud's disk image has never used.
	}
	if name, _ := imagename.Parse(installer.Image); name.SecureBoot {
		on.SecureBoot = fact.Yes
	}
	return on
}

// Result predicts what the machine reports after the install.
func (i Install) Result() render.Installation {
	result := i.On
	result.Known = true
	result.Schematic = i.Installer.Schematic
	result.Boot = i.boot()
	result.Platform = i.platform()
	result.Cmdline = ""
	return result
}

// ownCmdline reports whether GRUB keeps its own command line, and ignores that of the image.
func (i Install) ownCmdline() bool { return i.On.SDBoot == fact.No && !i.Options.ImageCmdline }

// boot describes the installer's schematic. A machine that runs it can tell what Git does not.
func (i Install) boot() schematic.Boot {
	if !i.Installer.Boot.Known && i.Installer.SameSchematic(i.On) == fact.Yes {
		return i.On.Boot
	}
	return i.Installer.Boot
}

// platform expects a custom image to keep the platform. Only the boot can show that it does.
func (i Install) platform() string {
	if i.On.Platform != "" && !imagename.HasInstaller(i.On.Platform) {
		return i.On.Platform
	}
	if i.ownCmdline() && !i.First { // After a network boot, the installer may still choose systemd-boot.
		return cmp.Or(platformArgument(strings.Fields(i.Options.KernelArgs)), i.On.Platform)
	}
	if platform := platformArgument(i.boot().Args()); platform != "" {
		return platform
	}
	if name, _ := imagename.Parse(i.Installer.Image); imagename.HasInstaller(name.Platform) {
		return name.Platform
	}
	return i.On.Platform
}

// platformArgument returns the platform that extra kernel arguments select, or "".
func platformArgument(args []string) string {
	for _, arg := range slices.Backward(args) {
		name, found := strings.CutPrefix(arg, constants.KernelParamPlatform+"=")
		if found && imagename.HasInstaller(name) {
			return name
		}
	}
	return ""
}

// ChangesPlatform reports whether the machine is known to boot another platform afterwards.
func (i Install) ChangesPlatform() bool { return i.On.Platform != "" && i.platform() != i.On.Platform }

// ownPlatform is the platform that the machine belongs on.
func (i Install) ownPlatform() string { return cmp.Or(i.Original, i.On.Platform) }

// FittingName returns the declared installer, corrected to the machine's platform and Secure Boot.
func (i Install) FittingName() imagename.Name {
	name, fromFactory := imagename.Parse(i.Installer.Image)
	if !fromFactory {
		name = imagename.Default()
		name.Schematic = cmp.Or(i.Installer.Schematic, name.Schematic)
	}
	if imagename.HasInstaller(i.ownPlatform()) {
		name.Platform = i.ownPlatform()
	}
	if i.On.SecureBoot == fact.Yes {
		name.SecureBoot = true
	}
	if i.Installer.LosesExtensions(i.On) {
		name.Schematic = cmp.Or(i.On.Schematic, name.Schematic)
	}
	return name
}

// FittingImage returns the value of spec.install.image that selects [Install.FittingName].
func (i Install) FittingImage() string {
	if _, hasFile := schema.SchematicFileOf(i.Cluster, i.Machine); hasFile {
		return i.FittingName().Repository() // An ID would override later changes to the file.
	}
	return i.FittingName().String()
}
