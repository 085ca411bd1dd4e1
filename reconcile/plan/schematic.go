package plan

import (
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/settingtext"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/schematic"
)

// schematicChanges describes what a machine's new image adds and removes. It is empty unless the
// contents of the new schematic are known.
//
// Extensions are not redacted: a schematic is never encrypted, but their names recur in their encrypted configs.
func (c *clusterPlan) schematicChanges(seen core.Seen) (lines []string) {
	after, known := c.schematic(seen.Config.Installer.Schematic)
	if !known || seen.Config.Installer.SameSchematic(seen.Installation) != fact.No {
		return nil
	}
	before, known := c.schematic(seen.Installation.Schematic)
	if !known && seen.Installation.Schematic != "" {
		return []string{"image: replaces a schematic that has no file here; its extensions are now [" + printable.Text(strings.Join(after.Extensions, ", ")) +
			"], and its kernel arguments [" + c.clean(strings.Join(after.KernelArgs, ", ")) + "]"}
	}
	lines = []string{
		printable.Text(settingtext.ItemChanges("extensions", xslices.Without(after.Extensions, before.Extensions), xslices.Without(before.Extensions, after.Extensions))),
		c.clean(settingtext.ItemChanges("kernel arguments", xslices.Without(after.KernelArgs, before.KernelArgs), xslices.Without(before.KernelArgs, after.KernelArgs))),
	}
	if lines = slices.DeleteFunc(lines, func(line string) bool { return line == "" }); known && before.Rest != after.Rest {
		return append(lines, "image: other settings of the schematic change")
	} else if len(lines) == 0 {
		return []string{"image: the schematic's lists change their order"}
	}
	return lines
}

// schematic returns the contents of a schematic that has a file on either side of the change.
func (c *clusterPlan) schematic(id string) (schematic.Contents, bool) {
	if c.schematics == nil {
		c.schematics = map[string]schematic.Contents{schema.EmptySchematic: schematic.Read(nil)}
		for fleet, s := range map[*schema.Fleet]side{c.change.Base: c.before, c.change.Proposed: c.after} {
			for _, m := range s.cluster.Machines {
				file, declared := schema.SchematicFileOf(s.cluster.Object, m)
				if declared && c.schematics[file.ID].Rest == "" {
					_, data := file.Read(fleet)
					c.schematics[file.ID] = schematic.Read(data)
				}
			}
		}
	}
	contents, known := c.schematics[id]
	return contents, known
}
