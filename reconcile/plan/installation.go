package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
)

// noteInstallations says where an installer does not suit its machine, or will not have the declared effect.
func (c *clusterPlan) noteInstallations(in core.Input, f forecast.Forecast) {
	machines := map[string][]string{}
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		seen, responds := in.Observed(name)
		if !responds || seen.Config.Installer.Image == "" {
			continue
		}
		install := upgrade.DeclaredInstall(&in, m, seen)
		notes := installationNotes(install, seen)
		// A first install or an upgrade that is held has its own status.
		if losses := install.Losses(); len(losses) > 0 && !install.First && f.End.Next.Upgrade == nil {
			notes = append(notes, "the next upgrade is held, because "+losses[0].Message("the machine"))
		}
		for _, note := range notes {
			machines[note] = append(machines[note], name)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(machines)) {
		c.note("%s: %s", plural.List(machines[note], 3), note)
	}
}

func installationNotes(install installation.Install, seen core.Seen) (notes []string) {
	if ignored := install.Ignored(); ignored != "" {
		notes = append(notes, ignored)
	}
	if seen.Mode != talos.ModeMaintenance {
		return notes
	}
	if seen.Config.OtherDisk != "" {
		notes = append(notes, installation.OtherDisk(seen.Config.OtherDisk))
	}
	if seen.Preinstalled == fact.No && semver.Compare(install.Installer.Version, seen.TalosVersion) < 0 {
		notes = append(notes, fmt.Sprintf("the install downgrades the booted Talos %s to %s", seen.TalosVersion, install.Installer.Version))
	}
	return notes
}

// bootChanges describes the platform and board that a machine's new image changes.
func bootChanges(seen core.Seen) (lines []string) {
	install := installation.Install{On: seen.Installation, Installer: seen.Config.Installer, Options: seen.Config.Installer.Options}
	before, after := install.On, install.Result()
	if install.ChangesPlatform() {
		lines = append(lines, fmt.Sprintf("platform: %s → %s", before.Platform, after.Platform))
	}
	if before.Boot.Known && after.Boot.Known && before.Boot.Overlay != after.Boot.Overlay {
		lines = append(lines, fmt.Sprintf("board overlay: %s → %s", cmp.Or(before.Boot.Overlay, "none"), cmp.Or(after.Boot.Overlay, "none")))
	}
	return lines
}
