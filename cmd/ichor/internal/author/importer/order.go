package importer

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/schema"
)

// Ichor applies the patches of all machines, then those of a role, and then a machine's own. Where
// the user's tool had another order and that matters, a machine lists the shared file itself.

// keepOrder gives each machine the order that its overlapping patches had.
func (p *placement) keepOrder() {
	skipping := map[*schema.Patch][]string{}
	for _, m := range p.machines {
		for _, patch := range p.moveBehindOwn(m) {
			skipping[patch] = append(skipping[patch], strconv.Quote(m.object.Metadata.Name))
		}
	}
	for patch, names := range skipping {
		others := "!(machine.name in [" + strings.Join(names, ", ") + "])"
		if patch.When != "" {
			others += " && " + patch.When
		}
		patch.When = others
	}
}

// moveBehindOwn adds to a machine's list the shared patches that must follow one of its own, and returns their shared entries.
func (p *placement) moveBehindOwn(m *machine) (moved []*schema.Patch) {
	position := func(patch schema.Patch) int { return m.positionOf(p.owners[fileOf(patch)]) }
	lists := &p.cluster.Spec.Patches
	ofRole := lists.Worker
	if m.role() == schema.RoleControlPlane {
		ofRole = lists.ControlPlane
	}
	var shared []*schema.Patch
	for _, list := range [][]schema.Patch{lists.All, ofRole} {
		for i := range list {
			shared = append(shared, &list[i])
		}
	}
	slices.SortStableFunc(shared, func(a, b *schema.Patch) int { return cmp.Compare(position(*a), position(*b)) })
	for _, patch := range shared {
		at := position(*patch)
		var earlier []*patchText
		for _, own := range m.object.Spec.Patches {
			if n := position(own); n >= 0 && n < at {
				earlier = append(earlier, parsePatchText(m.Layers[n].Text))
			}
		}
		if at >= 0 && overlapsAny(m.Layers[at].Text, earlier) {
			p.list(Machines, m, *patch)
			moved = append(moved, patch)
		}
	}
	slices.SortStableFunc(m.object.Spec.Patches, func(a, b schema.Patch) int { return cmp.Compare(position(a), position(b)) })
	return moved
}

// positionOf returns the index of a layer in Layers, or -1.
func (m *machine) positionOf(layer *layered) int {
	return slices.IndexFunc(m.Layers, func(applied Applied) bool { return applied.Layer == layer.Layer })
}
