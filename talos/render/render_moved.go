package render

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// oldStyle returns an error for the first field that causes one of the conflicts, or nil.
func (r *renderer) oldStyle(patches []*loadedPatch, conflicts []string) error {
	return r.firstMoved(patches, func(m moves.Move) bool {
		return slices.Contains(conflicts, m.Kind()) ||
			slices.Contains(conflicts, "KubeNetworkConfig") && strings.HasPrefix(m.From, "cluster.network.") ||
			slices.ContainsFunc(moves.Sections, func(s moves.Section) bool {
				return slices.Contains(conflicts, s.Kinds[0]) && strings.HasPrefix(m.From, s.Path+".")
			})
	})
}

// oldDeletion returns an error if a patch cannot delete a field because the field has moved, or nil.
func (r *renderer) oldDeletion(patch *loadedPatch, failure error) error {
	match := deletedPath.FindStringSubmatch(failure.Error())
	if match == nil || !talosrelease.AtLeast(r.cluster.Spec.ContractVersion(), moves.Contract) {
		return nil
	}
	return r.firstMoved([]*loadedPatch{patch}, func(m moves.Move) bool {
		return strings.HasPrefix(match[1]+".$patch.", m.From+".")
	})
}

func (r *renderer) firstMoved(patches []*loadedPatch, matters func(moves.Move) bool) error {
	for _, patch := range patches {
		for _, document := range patch.nodes {
			for _, m := range moves.Table {
				if path, key, _ := m.In(content(document)); key != nil && m.MadeBy(r.cluster.Spec.ContractVersion()) && matters(m) {
					place := "moved to " + strings.TrimSuffix(m.To, ".$patch")
					if m.How == moves.False {
						place = "must be false instead of deleted"
					}
					return patch.problem(spotOf(key), fmt.Errorf("at contract %s, %s %s; run 'ichor migrate %s' to convert the patches",
						r.cluster.Spec.ContractVersion(), strings.TrimSuffix(strings.Join(path, "."), ".$patch"), place, r.cluster.Metadata.Name))
				}
			}
		}
	}
	return nil
}
