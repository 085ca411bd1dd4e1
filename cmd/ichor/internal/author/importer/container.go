package importer

import (
	"errors"

	"ichor.maesh.dev/talos/render"
)

// noDisk is the install disk of a container. A fleet must name one, and no machine has this one.
const noDisk = "/dev/none"

// acceptContainer requires observe mode for a machine in a container.
func (b *builder) acceptContainer(options Options) error {
	if !options.Observe {
		return errors.New("the node runs in a container, which Ichor can only observe and back up; add --observe")
	}
	b.Notef("containers have no system UUID or disk, so spec.uuid is derived from Talos's node identity, and spec.install has no effect")
	return nil
}

// ignoreInstall gives a container the install settings that the fleet renders, so that no patch deletes them.
func (m *machine) ignoreInstall() error {
	edited, err := (&render.Rendered{Config: m.Config}).WithInstallOf(m.base)
	if err != nil {
		return err
	}
	m.Config = edited.Config
	m.target, err = m.tree(m.Config)
	return err
}
