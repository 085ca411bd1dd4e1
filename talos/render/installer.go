package render

import (
	"path"
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

var (
	SchematicPattern = regexp.MustCompile(`^[0-9a-f]{64}$`)
	releaseTag       = regexp.MustCompile(`^v\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?$`)
)

// Installer is what an installer image installs, as far as Git tells.
type Installer struct {
	Version string
	// Schematic is the Image Factory schematic ID; empty for a custom image.
	Schematic string
	// Image is the installer with its tag. Declared is false if it is a default.
	Image    string
	Declared bool
	// Boot is known if the schematic is empty or has a file in Git.
	Boot schematic.Boot
	// Options are those of the declared config.
	Options InstallOptions
}

// InstallOptions are the settings of a config that an installer reads. They matter only with GRUB.
type InstallOptions struct {
	// ImageCmdline is set if GRUB takes the kernel command line from the image, as systemd-boot always does.
	ImageCmdline bool
	// KernelArgs are added to GRUB's own command line otherwise. They are separated by spaces, and must not be printed.
	KernelArgs string
}

// InstallOptionsOf returns the options of a config, which may be nil.
func InstallOptionsOf(provider config.Provider) InstallOptions {
	if provider == nil || provider.Machine() == nil || provider.UnattendedInstallConfig() != nil {
		return InstallOptions{ImageCmdline: true}
	}
	install := provider.Machine().Install()
	return InstallOptions{ImageCmdline: install.GrubUseUKICmdline(), KernelArgs: strings.Join(install.ExtraKernelArgs(), " ")}
}

// installerOf parses an image name. It differs from the target's if a patch sets it.
func installerOf(image string, target schema.InstallTarget) Installer {
	repository, tag := imagename.Split(image)
	installer := Installer{Version: target.Version, Image: image, Declared: target.Declared || image != "" && image != target.Image}
	if tag, _, _ = strings.Cut(tag, "@"); releaseTag.MatchString(tag) {
		installer.Version = tag
	}
	switch id := path.Base(repository); {
	case SchematicPattern.MatchString(id):
		installer.Schematic = id
	case repository == schema.LegacyInstaller:
		installer.Schematic = schema.EmptySchematic
	}
	return installer
}

// SameSchematic reports whether a machine has the extensions that the installer installs.
func (i Installer) SameSchematic(on Installation) fact.Fact {
	if !on.Known || i.Schematic == "" {
		return fact.Unknown
	}
	return fact.Of(on.Schematic == i.Schematic || on.Schematic == "" && i.Schematic == schema.EmptySchematic)
}

// LosesExtensions reports whether the installer drops a machine's customizations by accident. Naming
// a schematic is a choice; naming the stock installer, as generated configs do, is not.
func (i Installer) LosesExtensions(on Installation) bool {
	plain := !i.Declared || strings.HasPrefix(i.Image, schema.LegacyInstaller+":")
	return plain && (on.Extensions != "" || i.SameSchematic(on) == fact.No)
}

// LosesSecureBoot reports whether the installer is known to be unsigned and the machine enforces
// Secure Boot.
func (i Installer) LosesSecureBoot(on Installation) bool {
	return on.SecureBoot == fact.Yes && i.Schematic != "" && !strings.Contains(i.Image, "installer-secureboot/")
}
