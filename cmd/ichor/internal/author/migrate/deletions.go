package migrate

import (
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// documentID returns a document's kind, with /name if it has one.
func documentID(d *yaml.Node) string {
	return strings.TrimSuffix(yamlnode.Text(d.Content[0], "kind")+"/"+yamlnode.Text(d.Content[0], "name"), "/")
}

// followDocuments records which documents a converted patch writes and deletes.
func (e *earlier) followDocuments(documents []*yaml.Node) {
	deleted := map[string]bool{}
	maps.Copy(deleted, e.deleted)
	for _, d := range documents {
		deleted[documentID(d)] = isDeletion(d.Content[0])
	}
	e.deleted = deleted
}

// extendDeletions deletes the documents and fields that have moved out of what the old-form document
// old deletes.
func (p *patch) extendDeletions(spec schema.ClusterSpec, old *yaml.Node, skip func(moves.Move) bool) {
	for _, m := range moves.Table {
		if m.How == moves.Documents && !skip(m) && isDeletion(yamlnode.Child(old, strings.Split(m.From, ".")...)) {
			p.deleteItems(m.Kind())
		}
	}
	// These deletions stay, and are valid at the new contract, where they cover less.
	if talosrelease.AtLeast(spec.ContractVersion(), moves.Contract) {
		return
	}
	if isDeletion(yamlnode.Child(old, "machine", "features")) {
		p.put("ResolverConfig.hostDNS", scalar(""), deletion())
		if talosrelease.AtLeast(spec.ContractVersion(), "v1.6") {
			p.delete("KubePrismConfig", scalar(""))
		}
		p.changed = true
	}
	if isDeletion(yamlnode.Child(old, "machine", "network")) && p.earlier.movedResolver {
		p.put("ResolverConfig.nameservers", scalar(""), deletion())
		p.put("ResolverConfig.searchDomains", scalar(""), deletion())
		p.changed = true
	}
}

// deleteItems deletes the documents of a kind that earlier patches wrote, except the authorizers
// that Talos adds to an empty list.
func (p *patch) deleteItems(kind string) {
	implied := []string{"KubeAuthorizerConfig/node", "KubeAuthorizerConfig/rbac"}
	for _, id := range slices.Sorted(maps.Keys(p.earlier.deleted)) {
		if strings.HasPrefix(id, kind+"/") && !slices.Contains(implied, id) {
			set(p.root(id, false), scalar("$patch"), scalar("delete"))
		}
	}
}

// dropRepeatedDeletions removes the deletions of documents that are gone. Only a field can be deleted twice.
func (p *patch) dropRepeatedDeletions() {
	repeated := func(d *yaml.Node) bool { return isDeletion(d.Content[0]) && p.earlier.deleted[documentID(d)] }
	p.documents = slices.DeleteFunc(p.documents, repeated)
	p.controlPlane = slices.DeleteFunc(p.controlPlane, repeated)
}
