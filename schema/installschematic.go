package schema

// SchematicFile is a reference to a schematic file.
type SchematicFile struct {
	*SchematicRef
	// Source is the object that has the reference.
	Source *Source
}

// SchematicFileOf returns the file whose schematic a machine installs, if its spec or its cluster's names one.
func SchematicFileOf(cluster *TalosCluster, m *TalosMachine) (SchematicFile, bool) {
	found := SchematicFile{cluster.Spec.Install.Schematic, &cluster.Source}
	if own := m.Spec.Install; own != nil && own.Schematic != nil {
		found = SchematicFile{own.Schematic, &m.Source}
	}
	return found, found.SchematicRef != nil && found.ID != "" && found.ID == cluster.Spec.Target(m.Spec).Schematic
}

// Read returns the file's name in the fleet and its content, which is nil if it cannot be read.
func (s SchematicFile) Read(fleet *Fleet) (name string, data []byte) {
	name, data, _ = fleet.ReadRef(s.Source.File, FileRef{File: s.File}) // Loading the fleet has reported the error.
	return name, data
}
