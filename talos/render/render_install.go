package render

import (
	"cmp"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	runtimeconfig "github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// target is the system that Git declares for the machine, before patches.
func (r *renderer) target() schema.InstallTarget { return r.cluster.Spec.Target(r.machine.Spec) }

// installer describes the image that the patched config names.
func (r *renderer) installer(image string, patched config.Provider) Installer {
	installer := installerOf(image, r.target())
	installer.Options = InstallOptionsOf(patched)
	installer.Boot.Known = installer.Schematic == schema.EmptySchematic
	file, declared := schema.SchematicFileOf(r.cluster, r.machine)
	if declared && file.ID == installer.Schematic {
		installer.Boot = file.Boot
	}
	return installer
}

// declareInstall adds the install settings in the form that the contract generates.
func (r *renderer) declareInstall(d *draft) error {
	if install := d.main().MachineConfig.MachineInstall; install != nil {
		return r.installSettings(install)
	}
	var install v1alpha1.InstallConfig
	if err := r.installSettings(&install); err != nil {
		return err
	}
	match, err := diskExpression(&install)
	if err != nil {
		return at(r.machine.Source, "spec.install", err)
	}
	document := runtimeconfig.NewUnattendedInstallConfigV1Alpha1()
	document.Installer.Image = r.target().Image
	document.ProvisioningSpec.Wipe = new(install.Zero()) // Unset means true in this document.
	if match != nil {
		document.ProvisioningSpec.DiskSelector.Match = *match
	}
	d.documents = append(d.documents, document)
	return nil
}

// installSettings fills in the declared disk.
func (r *renderer) installSettings(install *v1alpha1.InstallConfig) error {
	install.InstallDisk = r.cluster.Spec.Install.Disk
	own := r.machine.Spec.Install
	if own == nil {
		return nil
	}
	if own.Disk != "" && len(own.DiskSelector) > 0 {
		return at(r.machine.Source, "spec.install", errors.New("disk and diskSelector are mutually exclusive; remove one"))
	}
	install.InstallDisk = cmp.Or(own.Disk, install.InstallDisk)
	if len(own.DiskSelector) > 0 {
		selector, err := diskSelector(own.DiskSelector)
		if err != nil {
			return at(r.machine.Source, "spec.install.diskSelector", err)
		}
		install.InstallDisk, install.InstallDiskSelector = "", selector
	}
	wipe := own.Wipe
	install.InstallWipe = &wipe
	return nil
}

// diskExpression converts a disk path or selector to CEL. It returns nil if there is neither.
func diskExpression(install *v1alpha1.InstallConfig) (*cel.Expression, error) {
	if install.InstallDisk == "" {
		return install.DiskMatchExpression()
	}
	match, err := cel.ParseBooleanExpression(meaning.DiskMatch(install.InstallDisk), celenv.DiskLocator())
	return &match, err
}

// dropUnusedInstall removes an install document for which no disk was selected.
func dropUnusedInstall(d *draft) {
	if install := documentOf[*runtimeconfig.UnattendedInstallConfigV1Alpha1](d); install != nil && install.ProvisioningSpec.IsZero() {
		d.remove(install.Kind())
	}
}

// WithInstallOf returns the config with the install settings of another. A fleet must declare such
// settings, but they have no effect in a container, so they are not compared there.
func (r *Rendered) WithInstallOf(other config.Provider) (*Rendered, error) {
	source := &draft{other.Clone().Documents()}
	edited, err := rewrite(r.Config, func(d *draft) error {
		if source.main() == nil || source.main().MachineConfig == nil {
			return errors.New("the config has no machine section")
		}
		d.main().MachineConfig.MachineInstall = source.main().MachineConfig.MachineInstall
		d.remove(runtimeconfig.UnattendedInstallConfigKind)
		if install := documentOf[*runtimeconfig.UnattendedInstallConfigV1Alpha1](source); install != nil {
			d.documents = append(d.documents, install)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	result := *r
	// These values were read from a machine, so they are not known to be public.
	if r.plain == nil {
		result.plain = func() (config.Provider, error) { return r.Config, nil }
	}
	result.Config = edited.Config
	result.Bytes = edited.Bytes
	result.Digest = edited.Digest
	return &result, nil
}
