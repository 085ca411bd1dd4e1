// Package imagename reads and writes the names of Image Factory installers.
package imagename

import (
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/platforms"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
)

// The platforms that are not clouds.
const (
	Metal     = "metal"
	Container = "container"
)

// Name is REGISTRY/PLATFORM-installer[-secureboot]/SCHEMATIC.
type Name struct {
	Registry   string
	Platform   string
	SecureBoot bool
	Schematic  string
}

// Default is the factory's equivalent of Talos's stock installer.
func Default() Name {
	return Name{Registry: path.Dir(schema.FactoryInstaller), Platform: Metal, Schematic: schema.EmptySchematic}
}

// Parse reads an image with or without a tag. It returns false for a custom image.
func Parse(image string) (Name, bool) {
	image, _, _ = strings.Cut(image, "@")
	if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
		image = image[:colon]
	}
	if image == schema.LegacyInstaller {
		return Default(), true
	}
	repository, id := schematic.SplitImage(image)
	if id == "" {
		return Name{}, false
	}
	kind, secure := strings.CutSuffix(path.Base(repository), "-secureboot")
	if kind == "installer" {
		kind = Metal + "-installer"
	}
	platform, found := strings.CutSuffix(kind, "-installer")
	if !found {
		return Name{}, false
	}
	return Name{Registry: path.Dir(repository), Platform: platform, SecureBoot: secure, Schematic: id}, true
}

// Repository returns the name without its schematic.
func (n Name) Repository() string {
	repository := n.Registry + "/" + n.Platform + "-installer"
	if n.SecureBoot {
		repository += "-secureboot"
	}
	return repository
}

// String returns the name without a tag.
func (n Name) String() string { return n.Repository() + "/" + n.Schematic }

// Platforms lists the platforms that have an installer. The caller must not modify the list.
var Platforms = sync.OnceValue(func() []string {
	names := []string{Metal}
	for _, cloud := range platforms.CloudPlatforms() {
		// An image's name cannot have capitals, which rules out equinixMetal.
		if cloud.Name == strings.ToLower(cloud.Name) {
			names = append(names, cloud.Name)
		}
	}
	slices.Sort(names)
	return names
})

// HasInstaller reports whether a platform is among [Platforms].
func HasInstaller(platform string) bool { return slices.Contains(Platforms(), platform) }

// IsCloud reports whether a platform is known to be one that can supply user data.
func IsCloud(platform string) bool {
	return platform != "" && platform != Metal && platform != Container
}
