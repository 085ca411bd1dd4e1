package validate

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

const ruleExtensionConfig = "extension-config"

// checkExtensions reports the extensions that would wait for a config forever.
func (c *configs) checkExtensions(r renderedMachine) {
	file, declared := schema.SchematicFileOf(r.cluster, r.machine)
	if !declared || !strings.Contains(r.Images.Installer, file.ID) { // A patch may set another installer.
		return
	}
	contents, known := c.schematics[file.ID]
	if !known {
		_, data := file.Read(c.fleet)
		contents = schematic.Read(data)
		c.schematics[file.ID] = contents
	}
	for _, extension := range contents.Extensions {
		service := talosrelease.AwaitedService(r.TalosVersion, extension)
		if service != "" && !slices.Contains(r.ExtensionServices, service) && !strings.Contains(contents.Config, service) {
			r.groups.add(r.machine, ruleExtensionConfig, Error, file.Source.At("spec.install.schematic"), fmt.Sprintf(
				"the extension %s waits for its config, so the boot never finishes; add an ExtensionServiceConfig named %s in a patch, or remove the extension",
				extension, service))
		}
	}
}
