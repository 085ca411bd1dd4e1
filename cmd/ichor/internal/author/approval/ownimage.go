package approval

import (
	"cmp"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// OwnImage returns the spec.install.image that a new machine needs, or "" if its cluster's installer suits it.
func OwnImage(fleet *schema.Fleet, document scaffold.Machine, seen talos.Observation) string {
	m := &schema.TalosMachine{}
	m.Metadata.Name = document.Name
	m.Spec.ClusterRef.Name = document.Cluster
	m.Spec.Role = document.Role
	m.Spec.Endpoint = document.Endpoint
	install, known := NextInstall(fleet, m, seen)
	if !known {
		return seen.Installation.FactoryImage()
	}
	customized := cmp.Or(install.On.Schematic, schema.EmptySchematic) != schema.EmptySchematic || install.On.Extensions != ""
	if customized && install.Installer.SameSchematic(install.On) != fact.Yes {
		return seen.Installation.FactoryImage()
	}
	if len(install.Losses()) > 0 {
		return install.FittingImage()
	}
	return ""
}
