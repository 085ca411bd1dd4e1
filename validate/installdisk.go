package validate

import (
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

// RuleInstallDisk is the rule of a patch that selects another disk than spec.install.
const RuleInstallDisk = "install-disk"

// overriddenDisks returns the machines whose declared install disk a patch overrides.
func (c *configs) overriddenDisks() map[*schema.TalosMachine]render.InstallDisk {
	found := map[*schema.TalosMachine]render.InstallDisk{}
	for n, m := range c.fleet.Machines {
		try := c.tries[n]
		if try.Settings == nil || try.Settings.PatchedDisk == nil {
			continue
		}
		if disk := try.Settings.PatchedDisk.For(try.cluster, m); disk.Overridden() {
			found[m] = disk
		}
	}
	return found
}

// diskConflicts reports the overridden disks of a change. bases has the configs of each cluster that
// the base has.
func diskConflicts(after *configs, bases map[string]*configs) []Finding {
	overridden := after.overriddenDisks()
	if len(overridden) == 0 {
		return nil
	}
	known := knownDisksOf(bases)
	var groups findingGroups
	for _, m := range after.fleet.Machines {
		disk, conflicts := overridden[m]
		if !conflicts {
			continue
		}
		finding := Finding{Rule: RuleInstallDisk, Severity: Error, Position: disk.Patch, tolerated: true,
			cause: disk.Conflict() + "; remove the disk from one of them, or Ichor will not install Talos"}
		finding.existing = known.conflicts[conflictOf(m, disk)]
		if finding.existing || known.mayBeInstalled(m, bases) {
			finding.Severity = Warning
		}
		groups.addFinding(m, finding)
	}
	return groups.findings()
}

// knownDisks is what the base says about installs.
type knownDisks struct {
	conflicts map[diskConflict]bool
	// approved has each installationID.
	approved map[string]bool
}

type diskConflict struct{ uuid, selected, declared string }

func conflictOf(m *schema.TalosMachine, disk render.InstallDisk) diskConflict {
	return diskConflict{strings.ToLower(m.Spec.UUID), disk.Selected.Name, disk.Declared.Name}
}

func knownDisksOf(bases map[string]*configs) knownDisks {
	known := knownDisks{conflicts: map[diskConflict]bool{}, approved: map[string]bool{}}
	read := map[*configs]bool{} // The unchanged clusters share their configs.
	for _, base := range bases {
		if read[base] {
			continue
		}
		read[base] = true
		for m, disk := range base.overriddenDisks() {
			known.conflicts[conflictOf(m, disk)] = true
		}
		for _, m := range base.fleet.Machines {
			known.approved[installationID(m)] = m.Spec.Approved
		}
	}
	return known
}

// mayBeInstalled is true for every approved machine of a cluster that has no base, such as an imported one.
func (known knownDisks) mayBeInstalled(m *schema.TalosMachine, bases map[string]*configs) bool {
	if !m.Spec.Approved {
		return false
	}
	return bases[m.Spec.ClusterRef.Name] == nil || known.approved[installationID(m)]
}
