package core

import (
	"cmp"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// ImagesCompared reports whether both the installation of a machine and its target are known.
func ImagesCompared(seen Seen) bool {
	configRead := seen.Mode == talos.ModeConfigured && seen.Config.Active != ""
	installationKnown := seen.TalosVersion != "" && seen.Installation.Known
	return configRead && installationKnown && seen.Config.Installer.Image != ""
}

// RunsInstaller reports whether a machine shows what the installer installs.
func RunsInstaller(seen Seen, installer render.Installer) bool {
	return seen.TalosVersion == installer.Version && (installer.Schematic == "" || installer.SameSchematic(seen.Installation) == fact.Yes)
}

// RunningSchematic returns the ID of the schematic that a machine shows, or "" for a custom image.
func RunningSchematic(on render.Installation) string {
	if on.Known && on.Schematic == "" && on.Extensions == "" {
		return schema.EmptySchematic
	}
	return on.Schematic
}

// ReturnsToImage reports whether Git declares the schematic that a machine ran before its last install.
func ReturnsToImage(memory *clusterstate.MachineState, seen Seen) bool {
	return memory.PreviousSchematic != "" && memory.PreviousSchematic == seen.Config.Installer.Schematic
}

// DropsExtensions reports whether the image in Git would take a machine's extensions by accident.
func DropsExtensions(memory *clusterstate.MachineState, seen Seen) bool {
	return seen.Config.Installer.LosesExtensions(seen.Installation) && !ReturnsToImage(memory, seen)
}

// TalosAhead reports whether a machine runs a newer Talos than Git declares.
func TalosAhead(seen Seen) bool {
	return seen.Config.Installer.Version != "" && semver.Compare(seen.TalosVersion, seen.Config.Installer.Version) > 0
}

// ChangesContents reports whether a commit has declared other extensions or kernel arguments than a machine runs.
func ChangesContents(memory *clusterstate.MachineState, seen Seen) bool {
	target, request := seen.Config.Installer, cmp.Or(memory.Upgrade, &clusterstate.UpgradeRequest{})
	switch {
	case !ImagesCompared(seen) || memory.Upgrade == nil && !TalosAhead(seen):
		return false
	case target.Schematic == "":
		return request.From != "" && imagename.WithRelease(request.From, target.Version) != target.Image
	case DropsExtensions(memory, seen): // Unless Git declared them before, it never described this machine.
		return seen.Installation.Schematic != "" && strings.Contains(request.From, seen.Installation.Schematic)
	}
	return target.SameSchematic(seen.Installation) == fact.No
}
