// Package installs finds the schematic files that a fleet's machines install.
package installs

import "ichor.maesh.dev/schema"

// Schematic is a reference to a schematic file.
type Schematic struct {
	*schema.SchematicRef
	// Source is the object that has the reference.
	Source *schema.Source
}

// SchematicOf returns the file whose schematic a machine installs, if its spec or its cluster's names one.
func SchematicOf(cluster *schema.TalosCluster, m *schema.TalosMachine) (Schematic, bool) {
	found := Schematic{cluster.Spec.Install.Schematic, &cluster.Source}
	if own := m.Spec.Install; own != nil && own.Schematic != nil {
		found = Schematic{own.Schematic, &m.Source}
	}
	return found, found.SchematicRef != nil && found.ID != "" && found.ID == cluster.Spec.Target(m.Spec).Schematic
}

// Read returns the file's name in the fleet and its content, which is nil if it cannot be read.
func (s Schematic) Read(fleet *schema.Fleet) (name string, data []byte) {
	name, data, _ = fleet.ReadRef(s.Source.File, schema.FileRef{File: s.File}) // Loading the fleet has reported the error.
	return name, data
}
