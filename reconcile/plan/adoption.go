package plan

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/talos/render"
)

// AdoptedSettings lists every setting of a live plan that differs between the machines and Git,
// apart from the annotation that names the state. It also names the machines that were not compared.
// It omits the running values, which may come from an encrypted patch that these files lack.
func (c *Cluster) AdoptedSettings() (lines []string) {
	settings := func(m Machine) []string {
		all := strings.FieldsFunc(m.wantedSettings, func(r rune) bool { return r == '\n' })
		return slices.DeleteFunc(all, func(line string) bool { return strings.Contains(line, render.AnnotationState) })
	}
	for _, group := range c.shared(settings, func(line string) string { return line }) {
		for _, setting := range group.parts {
			lines = append(lines, fmt.Sprintf("%s: %s", nameAll(group.machines), setting))
		}
	}
	for _, m := range c.Machines {
		if m.uncompared {
			lines = append(lines, m.Name+": unknown, because its config could not be compared")
		}
	}
	return lines
}
