package schematic

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// Boot is the part of a schematic that decides how a machine boots.
type Boot struct {
	// Known is false if only the schematic's ID is available.
	Known bool
	// Overlay names the board, such as rpi_generic. It is empty for other machines.
	Overlay string
	// KernelArgs has one argument on each line. They can contain tokens, so they must not be printed.
	KernelArgs string
}

// ReadBoot ignores unknown fields, because a machine may have been built by a newer factory.
func ReadBoot(data []byte) Boot {
	if len(data) > MaxSize || yamllimit.Check(data) != nil {
		return Boot{}
	}
	var doc *document
	if err := yaml.Unmarshal(data, &doc); err != nil || doc == nil {
		return Boot{}
	}
	return Boot{Known: true, Overlay: doc.Overlay.Name, KernelArgs: strings.Join(doc.Customization.KernelArgs, "\n")}
}

// Args returns the kernel arguments as a list.
func (b Boot) Args() []string {
	if b.KernelArgs == "" {
		return nil
	}
	return strings.Split(b.KernelArgs, "\n")
}
