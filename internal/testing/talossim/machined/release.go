package machined

import (
	"regexp"

	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
)

// Version is the Talos release that is simulated, and that of the boot medium.
const Version = "v1.13.6"

var (
	imageVersion   = regexp.MustCompile(`:(v\d+\.\d+\.\d+[^@/]*)(@|$)`)
	imageSchematic = regexp.MustCompile(`/([0-9a-f]{64})([:@]|$)`)
)

// release identifies the system that a boot runs.
type release struct {
	version string
	// schematic is empty unless the system came from an Image Factory.
	schematic string
}

// releaseOf returns what an installer image installs. Without a version tag, that is [Version].
func releaseOf(image string) release {
	r := release{version: Version}
	if match := imageVersion.FindStringSubmatch(image); match != nil {
		r.version = match[1]
	}
	if match := imageSchematic.FindStringSubmatch(image); match != nil {
		r.schematic = match[1]
	}
	return r
}

func (m *Machine) publishRelease() {
	version := runtime.NewVersion()
	version.TypedSpec().Name, version.TypedSpec().Version = "Talos", m.release.version
	m.put(version)
	if m.release.schematic != "" {
		// Talos identifies extensions by position, not by name.
		extension := runtime.NewExtensionStatus(runtime.NamespaceName, "0")
		extension.TypedSpec().Metadata.Name, extension.TypedSpec().Metadata.Version = "schematic", m.release.schematic
		m.put(extension)
	}
}
