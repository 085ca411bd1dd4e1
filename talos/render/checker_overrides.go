package render

import (
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
)

// PatchLine is a line of a patch. It holds no value, because the patch may be encrypted.
type PatchLine struct {
	schema.Position
	// Deletes is set for a "$patch: delete".
	Deletes   bool
	Encrypted bool

	// ownField names an inline patch of the machine. Machines that are alike have it at different positions.
	ownField string
}

func (p *loadedPatch) line(where spot, deletes bool) PatchLine {
	line := PatchLine{Deletes: deletes, Encrypted: p.sealed}
	if p.inline != nil && p.inline.ownField != "" {
		line.ownField = p.inline.ownField
	} else {
		line.Position = p.exactPosition(where)
	}
	return line
}

// of completes the position for a machine that has the patch.
func (l PatchLine) of(m *schema.TalosMachine) PatchLine {
	if l.ownField != "" {
		l.Position = positionOf(m.Source, l.ownField)
	}
	return l
}

// Overrides returns the lines of patches that give a field's setting another value in the machine's
// config. It returns nil if the config has what the field declares.
func (i Inspection) Overrides(field Field, m *schema.TalosMachine) []PatchLine {
	return xslices.Map(i.overridden[field.setting], func(line PatchLine) PatchLine { return line.of(m) })
}

// unpatched is read before the patches are applied, because merging also changes the endpoint of its input.
type unpatched struct {
	settings map[fieldSetting]string
	// documents has the ID of each document.
	documents map[string]bool
}

func unpatchedOf(generated config.Provider) unpatched {
	u := unpatched{settings: fieldSettingsOf(generated), documents: map[string]bool{}}
	for id := range documentsByID(generated) {
		u.documents[id] = true
	}
	return u
}

// overridden compares the settings that fields decide, before the patches and after them.
func (r *renderer) overridden(patched config.Provider) map[fieldSetting][]PatchLine {
	if len(r.applied) == 0 {
		return nil
	}
	found := map[fieldSetting][]PatchLine{}
	after := fieldSettingsOf(patched)
	for setting, declared := range r.unpatched.settings {
		value, exists := after[setting]
		if exists && value == declared {
			continue
		}
		if !exists && setting.name.ofImage() {
			continue // Other rules report an image that is missing, or has no version.
		}
		found[setting] = r.linesOf(setting)
		if setting.name.ofImage() && inOtherForm(patched, r.cluster.Spec.ContractVersion(), settingPaths[setting.name][1][0]) {
			// The image carries over, so the deletion of the generated form can stay.
			found[setting] = slices.DeleteFunc(found[setting], func(line PatchLine) bool { return line.Deletes })
		}
	}
	return found
}

// linesOf returns every line that sets or deletes a setting. Removing only the last could uncover another.
func (r *renderer) linesOf(setting fieldSetting) (lines []PatchLine) {
	r.eachPath(setting.name, func(patch *loadedPatch, root *yaml.Node, path []string) {
		if setting.key != "" {
			path = append(slices.Clip(path), setting.key)
		}
		if deletion := deletionAlong(root, path); deletion != nil {
			lines = append(lines, patch.line(spotOf(deletion), true))
		} else if key, _ := locate(root, path); key != nil {
			lines = append(lines, patch.line(spotOf(key), false))
		}
	})
	if len(lines) == 0 {
		return []PatchLine{{Position: positionOf(r.cluster.Source, "spec.patches")}}
	}
	return lines
}

// eachPath visits each document of the patches that can hold a setting, with the setting's path in it.
func (r *renderer) eachPath(name settingName, visit func(patch *loadedPatch, root *yaml.Node, path []string)) {
	for _, patch := range r.applied {
		for _, document := range patch.nodes {
			root := content(document)
			for _, path := range settingPaths[name] {
				if kindOf(root) == path[0] {
					visit(patch, root, path[1:])
				}
			}
		}
	}
}

// deletionAlong returns the $patch key that deletes a path or something around it, or nil.
func deletionAlong(root *yaml.Node, path []string) *yaml.Node {
	for n := range len(path) + 1 {
		if key, _ := locate(root, append(slices.Clone(path[:n]), "$patch")); key != nil {
			return key
		}
	}
	return nil
}

// patchedKeys are the keys of the labels and taints that patches can change.
type patchedKeys struct {
	all  bool
	keys map[string]bool
}

func (p patchedKeys) has(key string) bool { return p.all || p.keys[key] }

func (r *renderer) patchedKeys() patchedKeys {
	patched := patchedKeys{keys: map[string]bool{}}
	for _, name := range []settingName{labelSetting, taintSetting} {
		r.eachPath(name, func(_ *loadedPatch, root *yaml.Node, path []string) {
			if deletionAlong(root, path) != nil {
				patched.all = true
			}
			_, entries := locate(root, path)
			if entries = yamlnode.Resolve(entries); entries == nil {
				return
			}
			for entry := range slices.Chunk(entries.Content, 2) {
				patched.keys[yamlnode.Resolve(entry[0]).Value] = true
			}
		})
	}
	// Talos itself derives the control plane's taint from other settings.
	patched.keys[constants.LabelNodeRoleControlPlane] = true
	return patched
}

// withOwnOverrides completes a shared inspection, whose stand-in has no labels or taints. It renders
// again only with those that a patch can change, so machines still share most renderings.
func (c *Checker) withOwnOverrides(shared Inspection, alike likeness, machine *schema.TalosMachine) Inspection {
	labels := maps.Clone(machine.Spec.Labels)
	maps.DeleteFunc(labels, func(key, _ string) bool { return !shared.patchedKeys.has(key) })
	taints := xslices.Filter(machine.Spec.Taints, func(taint string) bool { return shared.patchedKeys.has(taintKey(taint)) })
	if len(labels)+len(taints) == 0 {
		return shared
	}
	standIn := standInFor(machine)
	standIn.Spec.Labels = labels
	standIn.Spec.Taints = taints
	alike.Own = &ownValues{Labels: labels, Taints: taints}
	shared.overridden = c.rendering(c.common, alike.key(machine), standIn, machine).inspection.overridden
	return shared
}
