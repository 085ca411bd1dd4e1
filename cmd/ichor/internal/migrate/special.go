package migrate

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/machinefiles"
	"ichor.maesh.dev/internal/moves"
	"ichor.maesh.dev/internal/talosrelease"
	"ichor.maesh.dev/internal/yamlnode"
	"ichor.maesh.dev/schema"
)

// These conversions do more than move one field.

// unsetMeans has the value that Talos assumes for an old field that is unset. The new contract either
// has no such default, or generates nothing to delete there. Null keeps what it generates.
var unsetMeans = []struct{ field, value string }{
	{"machine.features.kubePrism.port", "7445"},
	{"machine.install.wipe", "false"},
	{"cluster.allowSchedulingOnControlPlanes", "false"},
	{"cluster.clusterName", "null"},
	{"cluster.network.podSubnets", "[10.244.0.0/16]"},
	{"cluster.network.serviceSubnets", "[10.96.0.0/12]"},
	{"cluster.apiServer.auditPolicy", "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules:\n- level: Metadata"},
	{"cluster.discovery.enabled", "false"},
	{"cluster.discovery.registries", "kubernetes: {disabled: false}"},
	{"cluster.discovery.registries.kubernetes", "disabled: false"},
	{"cluster.discovery.registries.kubernetes.disabled", "false"},
	{"cluster.discovery.registries.service", "{}"},
}

// spellOutDeletions replaces the deletions in a v1alpha1 document with what they mean.
func (p *patch) spellOutDeletions(spec schema.ClusterSpec, root *yaml.Node, skip func(moves.Move) bool) {
	for _, row := range unsetMeans {
		value := yamlnode.Child(root, strings.Split(row.field, ".")...)
		// An audit policy replaces the generated one, even if it is empty.
		empty := value != nil && value.Kind == yaml.MappingNode && len(value.Content) == 0 && strings.HasSuffix(row.field, "auditPolicy")
		var meant yaml.Node
		if (empty || yamlnode.Child(value, "$patch") != nil) && !skip(moves.Move{From: row.field, To: row.field}) && yaml.Unmarshal([]byte(row.value), &meant) == nil {
			*value, p.changed = *meant.Content[0], true
		}
	}
	// The deletion stays, but no longer covers the two features that have become documents.
	if yamlnode.Child(root, "machine", "features", "$patch") != nil && !talosrelease.AtLeast(spec.ContractVersion(), moves.Contract) {
		if p.put("ResolverConfig.hostDNS", scalar(""), deletion()); talosrelease.AtLeast(spec.ContractVersion(), "v1.6") {
			p.delete("KubePrismConfig", scalar(""))
		}
		p.changed = true
	}
}

// fixHostnames turns off the automatic hostname, which contracts from v1.12 on generate in the same document.
func (p *patch) fixHostnames() {
	for _, d := range p.documents {
		if root := d.Content[0]; yamlnode.Text(root, "kind") == "HostnameConfig" && yamlnode.Text(root, "hostname") != "" && yamlnode.Child(root, "auto") == nil {
			set(root, scalar("auto"), quoted("off"))
			p.changed = true
		}
	}
}

// moveFiles converts the entries of machine.files that a document replaces.
func (p *patch) moveFiles(root *yaml.Node) {
	key, files := moves.Entry(yamlnode.Child(root, "machine"), "files")
	if key == nil || files.Kind != yaml.SequenceNode || len(files.Content) == 0 {
		return
	}
	files.Content = slices.DeleteFunc(files.Content, func(entry *yaml.Node) bool {
		kind, name := machinefiles.Replacement(yamlnode.Text(entry, "path"), yamlnode.Text(entry, "op"))
		contentKey, content := moves.Entry(entry, "content")
		if kind == "" || contentKey == nil || strings.Contains(name, "${{") {
			return false
		}
		document := p.root(kind+"/"+name, false)
		if above(document, entry.HeadComment); kind == "EtcFileConfig" {
			if mode := yamlnode.Child(entry, "permissions"); mode != nil {
				set(document, scalar("mode"), mode)
			}
			contentKey.Value = "contents"
		}
		set(document, contentKey, content)
		p.changed = true
		return true
	})
	if len(files.Content) == 0 {
		remove(yamlnode.Child(root, "machine"), key)
		p.prune(root, []string{"machine"})
	}
}
