package talos

import (
	"path"
	"regexp"
	"strings"

	"ichor.maesh.dev/schema"
)

var (
	schematicID = regexp.MustCompile(`^[0-9a-f]{64}$`)
	releaseTag  = regexp.MustCompile(`^v\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?$`)
)

// Installer is what an installer image installs, as far as its name tells.
type Installer struct {
	Version string
	// Schematic is the Image Factory schematic ID; empty for a custom image.
	Schematic string
	// Image is the installer with its tag. Declared is false if it is a default.
	Image    string
	Declared bool
}

// installerOf parses an image name. It differs from the target's if a patch sets it.
func installerOf(image string, target schema.InstallTarget) Installer {
	repository, tag := splitImage(image)
	installer := Installer{Version: target.Version, Image: image, Declared: target.Declared || image != "" && image != target.Image}
	if tag, _, _ = strings.Cut(tag, "@"); releaseTag.MatchString(tag) {
		installer.Version = tag
	}
	switch id := path.Base(repository); {
	case schematicID.MatchString(id):
		installer.Schematic = id
	case repository == schema.LegacyInstaller:
		installer.Schematic = schema.EmptySchematic
	}
	return installer
}

// SameSchematic reports whether a machine has the extensions that the installer installs.
func (i Installer) SameSchematic(on Installation) Fact {
	if !on.Known || i.Schematic == "" {
		return Unknown
	}
	return factOf(on.Schematic == i.Schematic || on.Schematic == "" && i.Schematic == schema.EmptySchematic, nil)
}
