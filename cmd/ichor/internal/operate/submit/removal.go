package submit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
)

// prepareRemoval names the declared volumes that a reset keeps and erases. If the machine was not
// read, it takes them from Git, and promises to keep none.
func (p *preparer) prepareRemoval(seen talos.Observation) {
	declared := seen.Active
	if declared == nil {
		declared = p.renderTarget()
	}
	if declared == nil {
		return // The plan has only the general warning.
	}
	warn := func(fate string, ids []string) {
		if len(ids) > 0 {
			p.disks.Warnings = append(p.disks.Warnings, fmt.Sprintf("these volumes of %s %s: %s", p.request.Target, fate, strings.Join(ids, ", ")))
		}
	}
	fates := live.FatesInRemoval(declared, seen.Volumes)
	if p.request.EraseSystemDisk {
		warn("are lost if they are on its system disk", fates.Kept)
		p.requireInstallDisk(seen.Disks)
	} else {
		warn("keep their data", fates.Kept)
	}
	warn("were not seen ready, so their data may be on EPHEMERAL and be lost", fates.Unready)
	warn("are directories on EPHEMERAL and are lost", fates.Directories)
	warn("are lost, because all their keys are locked to STATE (lockToState)", fates.Locked)
}

// requireInstallDisk keeps the system disk of a machine that Git would then install on a disk that it lacks.
func (p *preparer) requireInstallDisk(disks []talos.Disk) {
	wanted := p.renderTarget()
	if wanted == nil || len(disks) == 0 {
		return
	}
	choice := render.DiskChoiceOf(wanted)
	if !slices.ContainsFunc(disks, func(disk talos.Disk) bool { return !installdisk.Rejects(choice, disk) }) {
		p.disks.Blockers = append(p.disks.Blockers,
			fmt.Sprintf("%s has no disk that its config in Git selects, so it could not be installed again; correct its install disk first", p.request.Target))
	}
}

// renderTarget returns the machine's config in Git, or nil if it cannot be rendered.
func (p *preparer) renderTarget() config.Provider {
	if p.target.Machine == nil || len(p.IdentityFiles) == 0 {
		return nil
	}
	bundle, identities, err := p.openSecrets()
	if err != nil {
		return nil
	}
	rendered, err := compare.New(p.Workspace.Fleet, p.target.Cluster.Object, bundle, identities, "").Render(p.target.Machine, nil, false)
	if err != nil {
		return nil
	}
	return rendered.Config
}
