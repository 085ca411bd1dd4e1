package migrate

import (
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// These conversions do more than move one field.

// unsetMeans has the value that Talos assumes for an old field that is unset. The new contract either
// has no such default, or generates nothing to delete there. Null keeps what it generates.
var unsetMeans = []struct{ field, value string }{
	{"machine.features.kubePrism.port", "7445"},
	{"machine.install.wipe", "false"},
	{"machine.controlPlane", "{controllerManager: {disabled: false}, scheduler: {disabled: false}}"},
	{"machine.controlPlane.controllerManager", "disabled: false"},
	{"machine.controlPlane.scheduler", "disabled: false"},
	{"cluster.coreDNS", "{disabled: false, image: {$patch: delete}}"},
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
func (p *patch) spellOutDeletions(root *yaml.Node, skip func(moves.Move) bool) {
	for _, row := range unsetMeans {
		value := yamlnode.Child(root, strings.Split(row.field, ".")...)
		// An audit policy replaces the generated one, even if it is empty.
		empty := value != nil && value.Kind == yaml.MappingNode && len(value.Content) == 0 && strings.HasSuffix(row.field, "auditPolicy")
		var meant yaml.Node
		if (empty || yamlnode.Child(value, "$patch") != nil) && !skip(moves.Move{From: row.field, To: row.field}) && yaml.Unmarshal([]byte(row.value), &meant) == nil {
			*value, p.changed = *meant.Content[0], true
		}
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
