package importer

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
)

// An edit of a kept file must have an effect. A setting that a generated patch would override
// therefore leaves that file, and only the generated patches have it.

// overrides reports whether a change discards the field's earlier value, instead of adding to it.
func (c change) overrides() bool { return c.Remove || c.Value.Kind == yaml.ScalarNode }

// releaseOverridden takes the settings that the remaining changes override out of their layers. It
// reports whether any layer has changed.
func (p *placement) releaseOverridden(remaining [][]change) (changed bool) {
	overridden := map[*layered][]change{}
	for i, m := range p.machines {
		for _, c := range remaining[i] {
			for _, layer := range p.overriddenBy(m, c) {
				overridden[layer] = append(overridden[layer], c)
			}
		}
	}
	for layer, changes := range overridden {
		changed = layer.release(changes) || changed
	}
	return changed
}

// release gives up the overridden settings, or moves to a form that can. It reports whether the layer has changed.
func (l *layered) release(changes []change) bool {
	changes = slices.DeleteFunc(changes, func(c change) bool { return l.hasReleased(c.Change) })
	hasAlias := slices.ContainsFunc(l.results, func(result Applied) bool { return parsePatchText(result.Text).hasAlias() })
	if l.form == withExpressions || hasAlias {
		l.refuse("a later setting overrides one of its settings, which cannot be removed because the patch has aliases")
		return true
	}
	// A change that was released before is below a field that the patch deletes, which still has its effect.
	l.released = append(l.released, changes...)
	return len(changes) > 0
}

// overriddenBy returns the layers whose setting a change discards on a machine.
func (p *placement) overriddenBy(m *machine, c change) (layers []*layered) {
	if !c.overrides() {
		return nil
	}
	for _, patch := range p.touching(p.patchesOf(m), c.Change) {
		layer := p.owners[fileOf(patch)]
		// A patch with a condition may not apply to the machine.
		if n := m.positionOf(layer); n >= 0 && parsePatchText(m.Layers[n].Text).touches(c.Change) {
			layers = append(layers, layer)
		}
	}
	return layers
}

func (l *layered) hasReleased(field configdiff.Change) bool {
	return slices.ContainsFunc(l.released, func(c change) bool { return c.Document == field.Document && slices.Equal(c.Path, field.Path) })
}

func (t *patchText) hasAlias() bool {
	var has func(node *yaml.Node) bool
	has = func(node *yaml.Node) bool {
		return node.Kind == yaml.AliasNode || slices.ContainsFunc(node.Content, has)
	}
	return slices.ContainsFunc(t.documents, has)
}
