package reconcile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/engine/placement"
	"ichor.maesh.dev/reconcile/internal/engine/reclaim"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// installDisk finds the disk that a first install would take on the machine, as Talos itself would, and says why it is refused:
// it isn't there, it can't be written, or it holds something and install.wipe isn't true.
func installDisk(m *schema.TalosMachine, wanted config.Provider, disks []talos.Disk) (path string, problem diag.Message) {
	if wanted.Machine() == nil || wanted.Machine().Install() == nil && wanted.UnattendedInstallConfig() == nil {
		return "", diag.None
	}
	switch on, left := earlierTalos(disks); {
	case left != "":
		return on, diag.Newf("%s has an earlier Talos installation, which would boot without being reinstalled and keep its %s partition, "+
			"possibly with another cluster's etcd data, regardless of spec.install.wipe", on, left).
			With(reclaim.Remedy(m.Metadata.Name).Bind(remedy.Cluster, m.Spec.ClusterRef.Name).As("erase that data"))
	case on != "":
		return on, diag.None // Talos skips the installation, so no disk is overwritten.
	}
	found, problem := matchingDisks(wanted, disks)
	if problem != diag.None {
		return "", problem
	}
	wipe := m.Spec.Install != nil && m.Spec.Install.Wipe
	for _, disk := range found {
		if disk.ReadOnly {
			return disk.Path, diag.Newf("its install disk %s is read-only", disk.Path).With(remedy.Edit("choose another in spec.install"))
		}
		if len(disk.Contents) > 0 && !wipe {
			return disk.Path, diag.Newf("its install disk %s contains %s", disk.Path, strings.Join(disk.Contents, ", ")).With(
				reclaim.Remedy(m.Metadata.Name, disk.Path).Bind(remedy.Cluster, m.Spec.ClusterRef.Name).As("erase it"),
				remedy.Edit("set spec.install.wipe: true"),
				remedy.Edit("choose another disk"),
			)
		}
	}
	return found[0].Path, diag.None
}

// earlierTalos finds a Talos that is installed, which META shows it, and a partition of it with data that would be there again. Empty: there is none,
// or what is left of it holds nothing.
func earlierTalos(disks []talos.Disk) (on, left string) {
	for _, disk := range disks {
		for _, content := range disk.Contents {
			switch label, holds := core.PartitionOf(content); {
			case label == "META":
				on = disk.Path
			case holds && (label == "EPHEMERAL" || slices.Contains(coreconfig.PromotableSystemVolumeNames, label)):
				left = label
			}
		}
	}
	if on == "" {
		return "", ""
	}
	return on, left
}

// matchingDisks gives the disk named by the config, or all that its selector matches: Talos takes the first of these, in an
// order that is not promised, so each of them has to be fit.
func matchingDisks(wanted config.Provider, disks []talos.Disk) ([]talos.Disk, diag.Message) {
	path, selector, err := diskChoice(wanted)
	if err != nil {
		return nil, diag.New("its install.diskSelector is invalid: " + err.Error())
	}
	var all []string
	var found []talos.Disk
	for _, disk := range disks {
		all = append(all, disk.Path)
		if selector == nil {
			if disk.Path == path || slices.Contains(disk.Symlinks, path) {
				found = append(found, disk)
			}
			continue
		}
		matches, err := selector.EvalBool(celenv.DiskLocator(), map[string]any{"disk": placement.DiskSpec(disk), "system_disk": false})
		if err != nil {
			return nil, diag.Newf("cannot evaluate its install.diskSelector for %s: %v", disk.Path, err)
		}
		if matches {
			found = append(found, disk)
		}
	}
	if len(found) > 0 {
		return found, diag.None
	}
	what := "install.diskSelector matches none of its disks"
	if wanted.UnattendedInstallConfig() != nil {
		what = fmt.Sprintf("none of its disks matches %s", selector)
	} else if selector == nil {
		what = fmt.Sprintf("its install disk %s does not exist", cmp.Or(path, "(not set)"))
	}
	return nil, diag.Newf("%s; it has %s", what, cmp.Or(strings.Join(all, ", "), "no readable disks"))
}

// diskChoice returns the install disk's path or selector, from either form of the config.
func diskChoice(wanted config.Provider) (path string, selector *cel.Expression, err error) {
	if install := wanted.UnattendedInstallConfig(); install != nil {
		return "", new(install.VolumeSelector()), nil
	}
	selector, err = wanted.Machine().Install().DiskMatchExpression()
	return wanted.Machine().Install().Disk(), selector, err
}

type diskKey struct{ config, path, serial string }

// otherDisk returns the path of a system disk that the config would not choose, or "". It caches the
// result, because every evaluation compiles the selector.
func (c *Comparer) otherDisk(wanted *talos.Rendered, system *talos.Disk) string {
	if system == nil {
		return ""
	}
	key := diskKey{config: wanted.Digest, path: system.Path, serial: system.Serial}
	c.mu.Lock()
	defer c.mu.Unlock()
	other, known := c.otherDisks[key]
	if !known && rejectsDisk(wanted.Config, *system) {
		other = system.Path
	}
	c.otherDisks[key] = other
	return other
}

// rejectsDisk reports whether a config chooses an install disk, and not this one.
func rejectsDisk(wanted config.Provider, disk talos.Disk) bool {
	path, selector, _ := diskChoice(wanted) // Rendering has checked the selector.
	if path == "" && selector == nil {
		return false
	}
	found, _ := matchingDisks(wanted, []talos.Disk{disk})
	return len(found) == 0
}
