// Package installdisk predicts what a first config does to a machine's disks, and says when it must
// not be sent. The approval, the plan, the agent and a recovery all use it. It does no I/O.
package installdisk

import (
	"cmp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// Outcome is what a first config would do.
type Outcome int

const (
	// NoInstall means that the config selects no disk.
	NoInstall Outcome = iota
	// Installs means that Talos is written to an empty disk.
	Installs
	// Erases means that Talos overwrites data, as spec.install.wipe allows.
	Erases
	// StartsTalos means that a disk already has Talos, without data. No installer runs.
	StartsTalos
	// ReusesData is like StartsTalos, but Talos would mount the data of an earlier installation.
	ReusesData
	// Overridden means that a patch selects an empty disk that spec.install does not.
	Overridden
	// Refused means that the disk is missing, read-only or not free to be overwritten.
	Refused
)

// Prediction is the effect of one config on one machine.
type Prediction struct {
	Outcome Outcome
	// Disks has the path of the disk that Talos runs from afterwards. If a selector matches several,
	// Talos may take any of them.
	Disks []string
	// Problem is set for ReusesData, Overridden and Refused.
	Problem diag.Message
}

// Predict follows Talos's own choice of a disk.
func Predict(m *schema.TalosMachine, install render.InstallDisk, disks []talos.Disk) Prediction {
	if system, data := earlierTalos(disks); system != "" {
		return onEarlierTalos(m, system, data)
	}
	if install.Selected.Name == "" {
		return Prediction{}
	}
	selected, err := matching(install.Selected, disks)
	if err != nil {
		return refuse(diag.Newf("cannot evaluate its disk selector: %v", err).With(chooseAnother(install)))
	}
	if contradicts(install, selected, disks) {
		return overridden(install, selected)
	}
	if len(selected) == 0 {
		return refuse(diag.Newf("none of its disks matches %s; it has %s", install.Shown,
			cmp.Or(strings.Join(paths(disks), ", "), "no readable disks")).With(chooseAnother(install)))
	}
	return onSelected(m, install, selected)
}

func refuse(problem diag.Message, disks ...string) Prediction {
	return Prediction{Outcome: Refused, Disks: disks, Problem: problem}
}

func onEarlierTalos(m *schema.TalosMachine, system, data string) Prediction {
	if data == "" {
		return Prediction{Outcome: StartsTalos, Disks: []string{system}}
	}
	problem := diag.Newf("%s has an earlier Talos installation, which would boot without being reinstalled and keep its %s partition, "+
		"possibly with etcd data that is stale or another cluster's, regardless of spec.install.wipe", system, data)
	return Prediction{Outcome: ReusesData, Disks: []string{system}, Problem: problem.With(reclaim(m).As("erase that data"))}
}

// contradicts lets a patch name the declared disk in another way, such as by its ID.
func contradicts(install render.InstallDisk, selected, disks []talos.Disk) bool {
	if !install.Overridden() {
		return false
	}
	declared, _ := matching(install.Declared, disks) // A selector that fails declares no disk.
	undeclared := func(disk talos.Disk) bool { return !slices.Contains(paths(declared), disk.Path) }
	return len(selected) == 0 || slices.ContainsFunc(selected, undeclared)
}

// overridden ignores spec.install.wipe, which is consent for the declared disk only.
func overridden(install render.InstallDisk, selected []talos.Disk) Prediction {
	problem := diag.New(install.Conflict()).With(
		remedy.Edit("remove the disk from the patch"),
		remedy.Edit("change or remove the disk in spec.install"),
	)
	unfit := func(disk talos.Disk) bool { return disk.ReadOnly || holdsData(disk) }
	if len(selected) == 0 || slices.ContainsFunc(selected, unfit) {
		return refuse(problem)
	}
	return Prediction{Outcome: Overridden, Disks: paths(selected), Problem: problem}
}

func onSelected(m *schema.TalosMachine, install render.InstallDisk, selected []talos.Disk) Prediction {
	for _, disk := range selected {
		if disk.ReadOnly {
			return refuse(diag.Newf("its install disk %s is read-only", disk.Path).With(chooseAnother(install)), disk.Path)
		}
	}
	used := xslices.Filter(selected, holdsData)
	if len(used) == 0 {
		return Prediction{Outcome: Installs, Disks: paths(selected)}
	}
	disk := used[0]
	contents := strings.Join(disk.Contents, ", ")
	erase := reclaim(m, disk.Path).As("erase it")
	if len(selected) > 1 {
		problem := diag.Newf("Talos may install on any of %s, and %s contains %s", strings.Join(paths(selected), ", "), disk.Path, contents)
		return refuse(problem.With(remedy.Edit("select one disk in %s", placeOf(install)), erase), disk.Path)
	}
	if m.Spec.Install != nil && m.Spec.Install.Wipe {
		return Prediction{Outcome: Erases, Disks: []string{disk.Path}}
	}
	problem := diag.Newf("its install disk %s contains %s", disk.Path, contents)
	return refuse(problem.With(chooseAnother(install), erase, remedy.Edit("set spec.install.wipe: true")), disk.Path)
}

func chooseAnother(install render.InstallDisk) remedy.Remedy {
	return remedy.Edit("choose another disk in %s", placeOf(install))
}

// placeOf names the setting that decides the disk.
func placeOf(install render.InstallDisk) string {
	if install.Patched() {
		return "the patch in " + install.Patch.File
	}
	return "spec.install"
}

func reclaim(m *schema.TalosMachine, disks ...string) remedy.Remedy {
	return remedy.Reclaim(m.Metadata.Name, disks...).Bind(remedy.Cluster, m.Spec.ClusterRef.Name)
}

// earlierTalos returns the disk of an installed Talos, which its META partition shows, and the label of
// a system partition that holds data. Either can be empty.
func earlierTalos(disks []talos.Disk) (system, data string) {
	for _, disk := range disks {
		for _, content := range disk.Contents {
			label, holds := talos.PartitionOf(content)
			if label == constants.MetaPartitionLabel {
				system = disk.Path
			}
			if holds && IsSystemData(label) {
				data = label
			}
		}
	}
	return system, data
}

// HasSystemData reports whether a first config would start an installed Talos with its earlier data.
func HasSystemData(disks []talos.Disk) bool {
	system, data := earlierTalos(disks)
	return system != "" && data != ""
}

// IsSystemData reports whether a partition of that label holds what Talos keeps in /var.
func IsSystemData(label string) bool {
	return label == constants.EphemeralPartitionLabel || slices.Contains(config.PromotableSystemVolumeNames, label)
}

func matching(choice render.DiskChoice, disks []talos.Disk) (found []talos.Disk, err error) {
	for _, disk := range disks {
		matches, err := choice.Matches(disk.Spec())
		if err != nil {
			return nil, err
		}
		if matches {
			found = append(found, disk)
		}
	}
	return found, nil
}

func holdsData(disk talos.Disk) bool { return len(disk.Contents) > 0 }

func paths(disks []talos.Disk) []string {
	return xslices.Map(disks, func(disk talos.Disk) string { return disk.Path })
}

// Rejects reports whether a config selects an install disk, and not this one.
func Rejects(choice render.DiskChoice, disk talos.Disk) bool {
	matches, _ := choice.Matches(disk.Spec())
	return choice.Name != "" && !matches
}
