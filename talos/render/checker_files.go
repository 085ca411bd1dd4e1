package render

import (
	"fmt"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/machinefiles"
)

// repeatedFiles reports each path for which an entry of machine.files is lost, at its last entry.
func (r *renderer) repeatedFiles(provider config.Provider) (found []*Error) {
	paths := machinefiles.Repeated(provider)
	for _, path := range paths[:min(len(paths), maxLint)] {
		var patches []string
		for _, patch := range r.applied {
			if entry := patch.machineEntry("files", path); entry != nil && yamlnode.Child(entry, "$patch") == nil {
				patches = append(patches, patch.name)
			}
		}
		found = append(found, &Error{Position: r.entryPosition(path, ""), Message: fmt.Sprintf(
			"machine.files repeats %.100q (in %s), and only one entry takes effect; %s",
			r.hidden.value(path), plural.List(patches, 4), machinefiles.MergeAdvice)})
	}
	return found
}
