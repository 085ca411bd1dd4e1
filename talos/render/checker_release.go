package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/machinefiles"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// RefusedFrom names the flags of the config that TalosVersion accepts and another version does not.
func (s *Settings) RefusedFrom(version string) []string {
	return talosrelease.NewlyRefused(s.flags, s.TalosVersion, version)
}

// reserved reports the flags with which a Talos version does not start a component.
func (r *renderer) reserved(flags []talosrelease.Flag, version string) (found []*Error) {
	for _, flag := range flags {
		since := talosrelease.Reserves(version, flag.Component, flag.Name)
		if since == "" {
			continue
		}
		cause, remedy := "Talos sets that flag itself", "delete it from the patch"
		if flag.Name == "node-cidr-mask-size" {
			cause, remedy = "Talos adds a flag for each address family", "rename it to node-cidr-mask-size-ipv4, or -ipv6"
		}
		if since != talosrelease.Oldest {
			cause += " from " + since + " on"
		}
		found = append(found, &Error{Position: r.mention(flag.Name),
			Message: fmt.Sprintf("%s does not start with --%s, because %s; %s", flag.Component, flag.Name, cause, remedy)})
	}
	return found
}

// tooNew reports the fields and values that a Talos version does not have.
func (r *renderer) tooNew(provider config.Provider, version string) (found []*Error) {
	for _, document := range provider.Documents() {
		for _, field := range append(talosrelease.NewerFields(document), talosrelease.NewerValues(document)...) {
			// A document that is too new as a whole has its own finding.
			if needs := field.Needs(version); needs != "" && talosrelease.AtLeast(version, talosrelease.OfKind(field.Kind)) {
				name := strings.TrimPrefix(field.Kind+"."+strings.Join(field.Path, "."), "v1alpha1.")
				if field.Value != "" {
					name = field.Value + " in " + name
				}
				found = append(found, &Error{Position: r.mention(field.Path[len(field.Path)-1]),
					Message: fmt.Sprintf("%s needs Talos %s or later; upgrade first, or remove the field", name, needs)})
			}
		}
	}
	return found
}

// explainFiles replaces Talos's warning about machine.files, which names no replacement. It returns
// "" if no entry has one, or if repeated entries must be merged first.
func (r *renderer) explainFiles(provider config.Provider, warning string) string {
	if !strings.HasPrefix(warning, ".machine.files is deprecated") {
		return warning
	}
	var kinds []string
	files, _ := provider.Machine().Files() // It never fails.
	for _, file := range files {
		if kind, _ := machinefiles.Replacement(file.Path(), file.Op()); kind != "" && !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	if kinds == nil || len(machinefiles.Repeated(provider)) > 0 {
		return ""
	}
	contract := r.cluster.Spec.ContractVersion()
	if !talosrelease.AtLeast(contract, moves.Contract) {
		contract = moves.Contract
	}
	return fmt.Sprintf(".machine.files is deprecated; use %s instead, which 'ichor migrate %s --contract %s' writes",
		plural.Join(kinds, "and"), r.cluster.Metadata.Name, contract)
}

// entryPosition returns the position of an entry of machine.files, or else of a document.
func (r *renderer) entryPosition(path, documentID string) (at schema.Position) {
	for _, patch := range slices.Backward(r.applied) {
		if entry := patch.machineEntry("files", path); entry != nil {
			return patch.position(spotOf(entry))
		}
		for _, document := range patch.nodes {
			if root := content(document); yamlID(root) == documentID {
				at = cmp.Or(at, patch.position(spotOf(root)))
			}
		}
	}
	return cmp.Or(at, positionOf(r.cluster.Source, "spec.patches"))
}
