package importer

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// declaredFields are the settings that fields of a TalosCluster or TalosMachine render. A patch that
// repeated one would override its field.
var declaredFields = strings.Fields(`
	machine.type machine.install.disk machine.install.diskSelector machine.install.image machine.network.hostname
	machine.kubelet.image machine.nodeTaints
	cluster.clusterName cluster.controlPlane.endpoint cluster.allowSchedulingOnControlPlanes
	cluster.network.cni cluster.network.dnsDomain cluster.network.podSubnets cluster.network.serviceSubnets
	cluster.apiServer.image cluster.controllerManager.image cluster.scheduler.image cluster.proxy.image
	HostnameConfig KubeFlannelCNIConfig KubeNodeConfig.taints KubeClusterConfig.clusterName KubeClusterConfig.endpoint
	KubeNetworkConfig.dnsDomain KubeNetworkConfig.podSubnets KubeNetworkConfig.serviceSubnets
	KubeletConfig.image KubeAPIServerConfig.image KubeControllerManagerConfig.image KubeSchedulerConfig.image KubeProxyConfig.image
	UnattendedInstallConfig UnattendedInstallConfig.installer.image UnattendedInstallConfig.provisioning.diskSelector`)

// patchText is a user's patch that can be edited without losing its comments.
type patchText struct {
	text      []byte
	documents []*yaml.Node
	// edited is set if text is out of date. invalid is set if it cannot be parsed, which Render reports.
	edited, invalid bool
	// orphans are the comments of removed settings.
	orphans []string
}

func parsePatchText(text []byte) *patchText {
	documents, err := yamllimit.Parse(text)
	documents = slices.DeleteFunc(documents, func(d *yaml.Node) bool { return len(d.Content) == 0 || d.Content[0].ShortTag() == "!!null" })
	return &patchText{text: text, documents: documents, invalid: err != nil}
}

// entry returns the index of a key in a mapping's content, or -1.
func entry(mapping *yaml.Node, key string) int {
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return i
		}
	}
	return -1
}

func documentID(document *yaml.Node) configdiff.Document {
	root := document.Content[0]
	return configdiff.Document{APIVersion: yamlnode.Text(root, "apiVersion"), Kind: yamlnode.Text(root, "kind"), Name: yamlnode.Text(root, "name")}
}

// touches reports whether the patch may set the field of a change, or something within it.
func (t *patchText) touches(c configdiff.Change) bool {
	return slices.ContainsFunc(t.documents, func(document *yaml.Node) bool {
		id, node := documentID(document), document.Content[0]
		if id.Kind != c.Document.Kind || id.Name != c.Document.Name && !strings.Contains(id.Name, "${{") {
			return false
		}
		for _, key := range c.Path {
			if node.Kind != yaml.MappingNode || entry(node, "$patch") >= 0 || entry(node, "<<") >= 0 {
				return true
			}
			if node = yamlnode.Child(node, key); node == nil {
				return false
			}
		}
		return true
	})
}

// fields returns the fields that the patch sets or deletes. A list is one field.
func (t *patchText) fields() (fields []configdiff.Change) {
	var visit func(at configdiff.Change, node *yaml.Node)
	visit = func(at configdiff.Change, node *yaml.Node) {
		if node.Kind != yaml.MappingNode || entry(node, "$patch") >= 0 {
			fields = append(fields, at)
			return
		}
		for pair := range slices.Chunk(node.Content, 2) {
			identifies := len(at.Path) == 0 && slices.Contains([]string{"apiVersion", "kind", "name", "version"}, pair[0].Value)
			if !identifies {
				visit(at.Below(pair[0].Value), pair[1])
			}
		}
	}
	for _, document := range t.documents {
		visit(configdiff.Change{Document: documentID(document)}, document.Content[0])
	}
	return fields
}

// removeDeclared removes the declared settings that the patch does not need, and returns their names.
func (t *patchText) removeDeclared(users []*machine) (removed []string) {
	for _, name := range declaredFields {
		field := configdiff.At(name)
		if t.touches(field) && !needed(field, users) && t.remove(field) {
			removed = append(removed, name)
		}
	}
	for key := range users[0].labels {
		if slices.ContainsFunc(users, func(m *machine) bool { _, moved := m.labels[key]; return !moved }) {
			continue
		}
		for _, name := range []string{"machine.nodeLabels", "KubeNodeConfig.labels"} {
			if field := configdiff.At(name).Below(key); t.remove(field) {
				removed = append(removed, field.Field())
			}
		}
	}
	return removed
}

// needed reports whether a patch must keep a declared setting, because a user's fields do not render
// it. An image stays only if all users need it: it would pin the version of the others.
func needed(field configdiff.Change, users []*machine) bool {
	count := xslices.Count(users, func(m *machine) bool {
		return !slices.Contains(m.carried, field.Field()) && slices.ContainsFunc(m.changes, func(c change) bool { return c.Overlaps(field) })
	})
	if strings.HasSuffix(field.Field(), ".image") {
		return count == len(users)
	}
	return count > 0
}

// remove removes a field, and the mappings and documents that have nothing else.
func (t *patchText) remove(field configdiff.Change) (found bool) {
	t.documents = slices.DeleteFunc(t.documents, func(document *yaml.Node) bool {
		root := document.Content[0]
		if documentID(document) != field.Document || len(root.Content) == 0 {
			return false
		}
		before := len(t.orphans)
		if len(field.Path) > 0 && !t.removePath(root, field.Path) {
			return false
		}
		found, t.edited = true, true
		empty := len(field.Path) == 0 || len(root.Content) == 0 || field.Document.Kind != "" && len(root.Content) == 4
		if empty {
			t.orphans = slices.Insert(t.orphans, before, commentsOf(document)...)
		}
		return empty
	})
	return found
}

func (t *patchText) removePath(mapping *yaml.Node, path []string) bool {
	i, before := entry(mapping, path[0]), len(t.orphans)
	if i < 0 || len(path) > 1 && !t.removePath(mapping.Content[i+1], path[1:]) {
		return false
	}
	if len(path) == 1 || len(mapping.Content[i+1].Content) == 0 {
		t.orphans = slices.Insert(t.orphans, before, commentsOf(mapping.Content[i:i+2]...)...)
		mapping.Content = slices.Delete(mapping.Content, i, i+2)
	}
	return true
}

// commentsOf returns the comment lines within nodes. It omits Renovate's, which are about the next line.
func commentsOf(nodes ...*yaml.Node) (lines []string) {
	for _, node := range nodes {
		text := node.HeadComment + "\n" + node.LineComment + "\n" + strings.Join(commentsOf(node.Content...), "\n") + "\n" + node.FootComment
		for line := range strings.SplitSeq(text, "\n") {
			if line != "" && !renovateMarker.MatchString(line) {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// files returns the patch, unchanged if possible. It is split where a document repeats, because
// Talos reads each document of a file only once.
func (t *patchText) files() (texts [][]byte) {
	var groups [][]*yaml.Node
	seen := map[configdiff.Document]bool{}
	for _, document := range t.documents {
		id := documentID(document)
		if seen[id] || len(groups) == 0 {
			groups, seen = append(groups, nil), map[configdiff.Document]bool{}
		}
		seen[id], groups[len(groups)-1] = true, append(groups[len(groups)-1], document)
	}
	if t.invalid || len(groups) == 1 && !t.edited {
		return [][]byte{t.text}
	}
	for _, group := range groups {
		text, err := configdiff.Encode(group...)
		if err != nil {
			return [][]byte{t.text}
		}
		texts = append(texts, text)
	}
	return texts
}
