// Package configdiff computes the strategic-merge patches that turn one Talos config into another.
package configdiff

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// Document identifies a config document. The zero value is the v1alpha1 document.
type Document struct{ APIVersion, Kind, Name string }

// Ordered reports whether Talos evaluates the documents of this kind in order.
func (d Document) Ordered() bool {
	return d.Kind == "LinkAliasConfig" || d.Kind == "KubeAuthorizerConfig"
}

// Change affects one field, or a whole document if Path is empty. The changes of one diff do not
// overlap, so they can be applied in any order, except those that are [Document.Ordered].
type Change struct {
	Document Document
	Path     []string
	// Remove deletes the old value before Value, if any, is merged.
	Remove bool
	Value  *yaml.Node
}

// At returns a change without a value for a field, written as by [Change.Field].
func At(field string) Change {
	path := strings.FieldsFunc(field, func(r rune) bool { return r == '.' })
	if len(path) > 0 && path[0] != strings.ToLower(path[0]) {
		return Change{Document: Document{APIVersion: "v1alpha1", Kind: path[0]}, Path: path[1:]}
	}
	return Change{Path: path}
}

// Below returns a change without a value for a field within that of c.
func (c Change) Below(keys ...string) Change {
	return Change{Document: c.Document, Path: slices.Concat(c.Path, keys)}
}

// Field returns the kind and path, such as "machine.time" or "KubeletConfig.image".
func (c Change) Field() string {
	return strings.Trim(c.Document.Kind+"."+strings.Join(c.Path, "."), ".")
}

// Key is equal for equal changes.
func (c Change) Key() string {
	return fmt.Sprintf("%q%q%t%s", c.Document, c.Path, c.Remove, fingerprint(c.Value))
}

// Overlaps reports whether one change's field is, or contains, the other's.
func (c Change) Overlaps(other Change) bool {
	n := min(len(c.Path), len(other.Path))
	return c.Document == other.Document && slices.Equal(c.Path[:n], other.Path[:n])
}

// Scalars returns the keys and values within Value.
func (c Change) Scalars() (found []string) {
	walk(c.Value, func(n *yaml.Node) {
		if n.Kind == yaml.ScalarNode {
			found = append(found, n.Value)
		}
	})
	return found
}

// Tree is a config as YAML nodes.
type Tree struct {
	order []Document
	roots map[Document]*yaml.Node
}

// Parse converts a config to a tree.
func Parse(provider config.Provider) (Tree, error) {
	tree := Tree{roots: map[Document]*yaml.Node{}}
	for _, document := range provider.Documents() {
		var node yaml.Node
		text, err := encoder.NewEncoder(document, encoder.WithComments(encoder.CommentsDisabled)).Encode()
		if err != nil || yaml.Unmarshal(text, &node) != nil || len(node.Content) == 0 {
			return tree, errors.New("cannot encode the config") // The cause may quote a secret.
		}
		root := node.Content[0]
		id := Document{yamlnode.Text(root, "apiVersion"), yamlnode.Text(root, "kind"), yamlnode.Text(root, "name")}
		tree.order, tree.roots[id] = append(tree.order, id), root
	}
	return tree, nil
}

// Find returns the first of the fields that exists, or nil. They are written as by [Change.Field].
func (t Tree) Find(fields ...string) *yaml.Node {
	for _, field := range fields {
		path := strings.Split(field, ".")
		node := t.roots[Document{}]
		if typed := t.roots[Document{APIVersion: "v1alpha1", Kind: path[0]}]; typed != nil {
			node, path = typed, path[1:]
		}
		if node = yamlnode.Child(node, path...); node != nil {
			return node
		}
	}
	return nil
}

// Text is Find for a scalar. It returns "" if there is none.
func (t Tree) Text(fields ...string) string { return yamlnode.Text(t.Find(fields...)) }

// Delete removes a field below a document, if it exists.
func (t Tree) Delete(field string) {
	at := At(field)
	last := len(at.Path) - 1
	parent := yamlnode.Child(t.roots[at.Document], at.Path[:last]...)
	if key, _ := yamlnode.Entry(parent, at.Path[last]); key != nil {
		i := slices.Index(parent.Content, key)
		parent.Content = slices.Delete(parent.Content, i, i+2)
	}
}

// Between is Diff for two configs.
func Between(from, to config.Provider) ([]Change, error) {
	before, err := Parse(from)
	if err != nil {
		return nil, err
	}
	after, err := Parse(to)
	return Diff(before, after), err
}

// Diff returns the changes that turn one tree into another.
func Diff(from, to Tree) (changes []Change) {
	for _, id := range from.order {
		if to.roots[id] == nil {
			changes = append(changes, Change{Document: id, Remove: true})
		}
	}
	for _, id := range to.order {
		if id.Ordered() && from.roots[id] != nil && !startsWith(to.ofKind(id.Kind), from.ofKind(id.Kind)) {
			// A patch can only append documents.
			changes = append(changes, Change{Document: id, Remove: true, Value: to.roots[id]})
			continue
		}
		changes = append(changes, diff(Change{Document: id}, from.roots[id], to.roots[id])...)
	}
	return changes
}

func (t Tree) ofKind(kind string) []Document {
	return slices.DeleteFunc(slices.Clone(t.order), func(id Document) bool { return id.Kind != kind })
}

func startsWith(list, prefix []Document) bool {
	return slices.Equal(list[:min(len(list), len(prefix))], prefix)
}

// replaced are the generated fields that Talos replaces instead of merging.
var replaced = []string{
	"cluster.apiServer.auditPolicy", "cluster.network.podSubnets", "cluster.network.serviceSubnets",
	"KubeAuditPolicyConfig.configuration", "KubeAuthenticationConfig.configuration",
	"KubeNetworkConfig.podSubnets", "KubeNetworkConfig.serviceSubnets",
}

// nodeMetadata is changed key by key: deleting a whole map would also delete what a TalosMachine
// declares later.
var nodeMetadata = []string{"machine.nodeLabels", "KubeNodeConfig.labels", "KubeNodeConfig.taints"}

func diff(at Change, from, to *yaml.Node) []Change {
	switch {
	case fingerprint(from) == fingerprint(to):
		return nil
	case slices.Contains(nodeMetadata, at.Field()):
		return diffKeys(at, from, to)
	case to == nil, from != nil && from.ShortTag() == "!!bool" && to.ShortTag() == "!!null": // An unset machine.install.wipe is encoded as null.
		at.Remove = true
	case slices.Contains(replaced, at.Field()) && len(to.Content) > 0:
		at.Value = to
	case from == nil:
		if to.Kind == yaml.MappingNode && len(to.Content) > 0 && divisible(at) {
			return diffKeys(at, nil, to)
		}
		at.Value = to
	case from.Kind == yaml.MappingNode && to.Kind == yaml.MappingNode:
		return diffKeys(at, from, to)
	case extends(from, to):
		at.Value = &yaml.Node{Kind: yaml.SequenceNode, Content: to.Content[len(from.Content):]}
	default:
		// A merge appends to lists and skips zero values.
		at.Remove, at.Value = from.Kind != to.Kind || to.Value == "" || to.Value == "0", to
	}
	return []Change{at}
}

// divisible reports whether a new mapping is a group of independent settings.
func divisible(at Change) bool {
	return at.Document.Kind == "" && len(at.Path) < 3 ||
		len(at.Path) > 0 && slices.Contains([]string{"extraArgs", "extraConfig", "mirrors"}, at.Path[len(at.Path)-1])
}

func diffKeys(at Change, from, to *yaml.Node) (changes []Change) {
	seen := map[string]bool{}
	for _, mapping := range []*yaml.Node{to, from} {
		for i := 0; mapping != nil && i < len(mapping.Content); i += 2 {
			if key := mapping.Content[i].Value; !seen[key] {
				seen[key] = true
				inner := Change{Document: at.Document, Path: append(slices.Clip(at.Path), key)}
				changes = append(changes, diff(inner, yamlnode.Child(from, key), yamlnode.Child(to, key))...)
			}
		}
	}
	return changes
}

// extends reports whether the list to starts with the list from.
func extends(from, to *yaml.Node) bool {
	return from.Kind == yaml.SequenceNode && to.Kind == yaml.SequenceNode && len(to.Content) > len(from.Content) &&
		slices.EqualFunc(from.Content, to.Content[:len(from.Content)], func(a, b *yaml.Node) bool { return fingerprint(a) == fingerprint(b) })
}
