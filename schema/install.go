package schema

import (
	"cmp"
	"fmt"
	"sync"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema/schematic"
)

const (
	// LegacyInstaller is the default installer up to Talos 1.13. It is not published for later
	// versions.
	LegacyInstaller = "ghcr.io/siderolabs/installer"
	// FactoryInstaller is the default installer with a schematic, and from Talos 1.14.
	FactoryInstaller = "factory.talos.dev/metal-installer"
	// EmptySchematic is the ID of the schematic that customizes nothing.
	EmptySchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
)

// InstallTarget is the Talos installation that Git declares for a machine.
type InstallTarget struct {
	Version string
	// Image is the installer, with its tag.
	Image string
	// Schematic is the ID of the image's schematic. It is empty for a custom image.
	Schematic string
	// Declared is false if neither an image nor a schematic is set, so that Image is a default.
	Declared bool
}

// Target returns the installation of one of the cluster's machines. The machine's version, image
// and schematic each override the cluster's. Config patches are not considered.
func (c ClusterSpec) Target(machine MachineSpec) InstallTarget {
	repository, id := declaredInstaller(c.Install.Image, c.Install.Schematic)
	if own := machine.Install; own != nil {
		ownRepository, ownID := declaredInstaller(own.Image, own.Schematic)
		if ownRepository != "" && c.Install.Schematic == nil {
			id = "" // It was part of the image that is overridden.
		}
		repository, id = cmp.Or(ownRepository, repository), cmp.Or(ownID, id)
	}
	target := InstallTarget{Version: cmp.Or(machine.TalosVersion, c.TalosVersion), Schematic: id, Declared: repository != "" || id != ""}
	switch {
	case id != "":
		repository = cmp.Or(repository, FactoryInstaller) + "/" + id
	case repository == LegacyInstaller, repository == "" && hasLegacyInstaller(target.Version):
		repository, target.Schematic = LegacyInstaller, EmptySchematic
	case repository == "":
		repository, target.Schematic = FactoryInstaller+"/"+EmptySchematic, EmptySchematic
	}
	target.Image = repository + ":" + target.Version
	return target
}

func declaredInstaller(image string, ref *SchematicRef) (repository, id string) {
	repository, id = schematic.SplitImage(image)
	if ref != nil {
		// Without an ID the image must not exist. A default would drop the extensions.
		id = cmp.Or(ref.ID, "unresolved-schematic")
	}
	return repository, id
}

func hasLegacyInstaller(version string) bool {
	var minor int
	_, err := fmt.Sscanf(version, "v1.%d.", &minor)
	return err == nil && minor < 14
}

// resolveSchematic sets the ID of the schematic that an object names, so that Target needs no I/O.
func (r *fileReader) resolveSchematic(d *decoder, object any) {
	var ref *SchematicRef
	switch o := object.(type) {
	case *TalosCluster:
		ref = o.Spec.Install.Schematic
	case *TalosMachine:
		if o.Spec.Install != nil {
			ref = o.Spec.Install.Schematic
		}
	}
	if ref == nil || r.tree == nil {
		return
	}
	name, err := resolveRef(d.file, ref.File)
	if err != nil {
		return // The decoder has reported it.
	}
	r.usedSchematic = true
	if r.schematics[name] == nil {
		r.schematics[name] = sync.OnceValues(func() (SchematicRef, error) {
			data, err := readRegular(r.tree, name, schematic.MaxSize)
			if err != nil {
				return SchematicRef{}, err
			}
			id, err := schematic.ID(data)
			return SchematicRef{ID: id, Boot: schematic.ReadBoot(data)}, err
		})
	}
	resolved, err := r.schematics[name]()
	if err != nil {
		d.problem(d.at("spec.install.schematic.file"), "cannot read the schematic %s: %s", cut(name), printable.Text(err.Error()))
		return
	}
	ref.ID = resolved.ID
	ref.Boot = resolved.Boot
}
