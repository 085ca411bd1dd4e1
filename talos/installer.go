package talos

import (
	"path"
	"regexp"
	"strings"
)

// emptySchematic is the ID of the Image Factory schematic that customizes nothing.
const emptySchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

var (
	schematicID = regexp.MustCompile(`^[0-9a-f]{64}$`)
	releaseTag  = regexp.MustCompile(`^v\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?$`)
)

// Installer is what an installer image installs, as far as its name tells.
type Installer struct {
	Version string
	// Schematic is the Image Factory schematic ID; empty for a custom image.
	Schematic string
}

// installerOf parses an image name. It uses version if the tag does not name a Talos release.
func installerOf(image, version string) Installer {
	repository, tag := splitImage(image)
	installer := Installer{Version: version}
	if tag, _, _ = strings.Cut(tag, "@"); releaseTag.MatchString(tag) {
		installer.Version = tag
	}
	switch id := path.Base(repository); {
	case schematicID.MatchString(id):
		installer.Schematic = id
	case repository == defaultInstaller:
		installer.Schematic = emptySchematic
	}
	return installer
}

// SameSchematic reports whether a machine has the extensions that the installer installs.
func (i Installer) SameSchematic(on Installation) Fact {
	if !on.Known || i.Schematic == "" {
		return Unknown
	}
	return factOf(on.Schematic == i.Schematic || on.Schematic == "" && i.Schematic == emptySchematic, nil)
}
