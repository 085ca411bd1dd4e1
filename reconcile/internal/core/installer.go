package core

import (
	"cmp"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// ImagesCompared reports whether both the installation of a machine and its target are known.
func ImagesCompared(seen Seen) bool {
	configRead := seen.Mode == talos.ModeConfigured && seen.Config.Active != ""
	installationKnown := seen.TalosVersion != "" && seen.Installation.Known
	return configRead && installationKnown && seen.Config.Installer.Image != ""
}

// TalosAhead reports whether a machine runs a newer Talos than Git declares.
func TalosAhead(seen Seen) bool {
	return seen.Config.Installer.Version != "" && semver.Compare(seen.TalosVersion, seen.Config.Installer.Version) > 0
}

// ChangesContents reports whether a commit has declared other extensions or kernel arguments than a machine runs.
func ChangesContents(memory *statefile.MachineState, seen Seen) bool {
	target, request := seen.Config.Installer, cmp.Or(memory.Upgrade, &statefile.UpgradeRequest{})
	switch {
	case !ImagesCompared(seen) || memory.Upgrade == nil && !TalosAhead(seen):
		return false
	case target.Schematic == "":
		return request.From != "" && talos.WithRelease(request.From, target.Version) != target.Image
	case target.LosesExtensions(seen.Installation): // Unless Git declared them before, it never described this machine.
		return seen.Installation.Schematic != "" && strings.Contains(request.From, seen.Installation.Schematic)
	}
	return target.SameSchematic(seen.Installation) == talos.No
}
