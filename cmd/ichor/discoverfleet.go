package main

import (
	"cmp"
	"os"
	"path"

	"ichor.maesh.dev/cmd/ichor/internal/approval"
	"ichor.maesh.dev/cmd/ichor/internal/change"
	"ichor.maesh.dev/cmd/ichor/internal/scaffold"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// fleetAround returns the fleet of a checkout that init has laid out in the current directory, or an empty one.
func fleetAround(saved []string) *schema.Fleet {
	roots := xslices.Map(change.Roots(".", saved), func(root string) string { return path.Join(root, "clusters") })
	fleet, _ := schema.Load(os.DirFS("."), roots) // 'ichor validate' reports the problems.
	return fleet
}

// ownImage returns the spec.install.image that a new machine needs, or "" if its cluster's installer suits it.
func ownImage(fleet *schema.Fleet, document scaffold.Machine, found discoveredMachine) string {
	m := &schema.TalosMachine{}
	m.Metadata.Name = document.Name
	m.Spec.ClusterRef.Name = document.Cluster
	m.Spec.Role = document.Role
	m.Spec.Endpoint = document.Endpoint
	install, known := approval.NextInstall(fleet, m, found.seen)
	if !known {
		return found.InstallImage
	}
	customized := cmp.Or(install.On.Schematic, schema.EmptySchematic) != schema.EmptySchematic || install.On.Extensions != ""
	if customized && install.Installer.SameSchematic(install.On) != talos.Yes {
		return found.InstallImage
	}
	if len(install.Losses()) > 0 {
		return install.FittingImage()
	}
	return ""
}
