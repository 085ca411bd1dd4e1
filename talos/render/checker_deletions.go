package render

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// IdleDeletion is an old-form deletion that does not reach the document that now has its setting.
type IdleDeletion struct {
	schema.Position
	// Field is the old field that is deleted, or from which entries are deleted.
	Field string
	// Convertible is set if the new form can express the deletion.
	Convertible bool

	// partial is set if an earlier patch writes the old field. The deletion does remove that value.
	partial bool
}

// Removal returns the edit that removes the deletion and keeps the config as it is.
func (d IdleDeletion) Removal() string {
	if d.partial {
		return "remove the deletion and the old-form values that it deletes"
	}
	return "remove the deletion"
}

// deletable adds to the moved fields those that [sectionDefaults] sets again after a deletion.
var deletable = slices.Concat(moves.Table, []moves.Move{
	{From: "cluster.discovery.enabled.$patch", To: "DiscoveryServiceConfig"},
	{From: "cluster.discovery.registries.$patch", To: "DiscoveryServiceConfig"},
	{From: "cluster.discovery.registries.kubernetes.$patch", To: "DiscoveryServiceConfig"},
	{From: "cluster.discovery.registries.kubernetes.disabled.$patch", To: "DiscoveryServiceConfig"},
})

// idleDeletionWarnings gives each idle deletion of the rendering its remedy.
func (r *renderer) idleDeletionWarnings() (found []*Error) {
	for _, d := range r.idleDeletions(r.applied) {
		effect, remedy := "has no effect", d.Removal()
		if d.partial {
			effect = "affects only old-form patches"
		}
		if d.Convertible {
			remedy += fmt.Sprintf(", or run 'ichor migrate %s' to make it take effect", r.cluster.Metadata.Name)
		}
		found = append(found, &Error{Position: d.Position,
			Message: fmt.Sprintf("at contract %s, deleting %s %s; %s", r.cluster.Spec.ContractVersion(), d.Field, effect, remedy)})
	}
	return found
}

// unknownDirectives finds each $patch that is not a deletion. In a map, Talos takes it for an ordinary entry.
func (r *renderer) unknownDirectives() (found []*Error) {
	var walk func(*loadedPatch, *yaml.Node)
	walk = func(patch *loadedPatch, node *yaml.Node) {
		if key, _ := yamlnode.Entry(node, "$patch"); key != nil && yamlnode.Text(node, "$patch") != "delete" {
			found = append(found, &Error{Position: patch.position(spotOf(key)),
				Message: "Talos knows only '$patch: delete', and would keep this line as a setting; correct or remove it"})
		}
		for _, child := range node.Content {
			walk(patch, child)
		}
	}
	for _, patch := range r.applied {
		for _, document := range patch.nodes {
			walk(patch, document)
		}
	}
	return found
}

// idleDeletions reads only the patches, so its result does not depend on whether the config is valid.
func (r *renderer) idleDeletions(patches []*loadedPatch) (found []IdleDeletion) {
	if len(patches) == 0 || !talosrelease.AtLeast(r.cluster.Spec.ContractVersion(), moves.Contract) {
		return nil
	}
	deleted := deletedDocuments(patches)
	var earlier []*yaml.Node
	for _, patch := range patches {
		for _, document := range patch.nodes {
			if root := content(document); root != nil && kindOf(root) == "" {
				found = append(found, r.idleDeletionsIn(patch, root, earlier, deleted)...)
				earlier = append(earlier, root)
			}
		}
	}
	return found
}

// idleDeletionsIn examines one v1alpha1 document, given those before it.
func (r *renderer) idleDeletionsIn(patch *loadedPatch, root *yaml.Node, earlier []*yaml.Node, deleted map[string]bool) (found []IdleDeletion) {
	if !hasDeletion(root) {
		return nil
	}
	seen := map[string]bool{}
	for _, m := range deletable {
		path, key, _ := m.In(root)
		if key == nil || !m.MadeBy(r.cluster.Spec.ContractVersion()) {
			continue
		}
		field := strings.TrimSuffix(strings.Join(path, "."), ".$patch")
		path = strings.Split(field, ".")
		if seen[field] || !hasDeletion(yamlnode.Child(root, path...)) {
			continue
		}
		seen[field] = true
		if !r.usesNewForm(m, deleted) {
			continue
		}
		d := IdleDeletion{Position: patch.position(spotOf(key)), Field: field, Convertible: isConvertible(m, field)}
		d.partial = slices.ContainsFunc(earlier, func(other *yaml.Node) bool {
			value := yamlnode.Child(other, path...)
			return value != nil && !isDeletion(value)
		})
		// Deleting a section is a valid way to undo its fields without a document.
		undoesSection := d.partial && field != m.From
		if undoesSection && !d.Convertible {
			continue
		}
		found = append(found, d)
	}
	return found
}

// usesNewForm reports whether the machine takes a field from a document. A patch can delete the
// document to use the old form instead.
func (r *renderer) usesNewForm(m moves.Move, deleted map[string]bool) bool {
	kind := m.Kind()
	for _, section := range moves.Sections {
		if kind == "" && strings.HasPrefix(m.From, section.Path+".") {
			kind = section.Kinds[0]
		}
	}
	if deleted[kind] || deleted[kind+"/default"] {
		return false
	}
	if r.machine.Spec.Role == schema.RoleControlPlane {
		return true
	}
	header := &yaml.Node{Kind: yaml.MappingNode}
	for _, text := range []string{"apiVersion", "v1alpha1", "kind", kind} {
		header.Content = append(header.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: text})
	}
	return !isForControlPlanes(header)
}

// isConvertible reports whether the new form can express the deletion of a field, which is that of
// the move or a section around it. Most sections hold a value that their document requires.
func isConvertible(m moves.Move, field string) bool {
	if strings.HasPrefix(field, "machine.controlPlane") || strings.HasPrefix(field, "cluster.coreDNS") {
		return true
	}
	required := []string{"cluster.controlPlane.endpoint", "machine.network.hostname", "machine.kubelet.credentialProviderConfig"}
	if strings.HasSuffix(field, ".image") && field != "cluster.etcd.image" || slices.Contains(required, field) {
		return false
	}
	return field == strings.TrimSuffix(m.From, ".$patch")
}

// deletedDocuments tells for each document whether the last patch that names it deletes it.
func deletedDocuments(patches []*loadedPatch) map[string]bool {
	deleted := map[string]bool{}
	for _, patch := range patches {
		for _, document := range patch.nodes {
			if root := content(document); kindOf(root) != "" {
				deleted[yamlID(root)] = isDeletion(root)
			}
		}
	}
	return deleted
}

func isDeletion(value *yaml.Node) bool { return yamlnode.Child(value, "$patch") != nil }

// hasDeletion reports whether a value is a deletion or contains one.
func hasDeletion(value *yaml.Node) bool {
	return value != nil && (isDeletion(value) || slices.ContainsFunc(value.Content, hasDeletion))
}
