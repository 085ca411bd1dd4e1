package talhelper

// This file follows secrets from their source to the fields of a config. A value is secret because
// of where it came from, so an ordinary word that equals a secret stays plain.

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v3"
	talosyaml "go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
)

// mask replaces secret variables in a second substitution. What differs from the first is secret.
const mask = "ichor-masked-secret"

// distinctive is the length from which a secret cannot be an ordinary word.
const distinctive = 20

// taint describes a scalar that secret variables produced.
type taint struct {
	masked    string
	variables []string
}

// taintOf returns nil for a plain node. The index is stored as a negative column, because decoding
// copies nodes.
func (r *reader) taintOf(node *yaml.Node) *taint {
	if node == nil || node.Column >= 0 {
		return nil
	}
	return &r.taints[-node.Column-1]
}

// taintDifferences taints the scalars that differ from those of masked, which may be nil.
func (r *reader) taintDifferences(node, masked *yaml.Node, variables []string) {
	if masked != nil && (masked.Kind != node.Kind || len(masked.Content) != len(node.Content)) {
		masked = nil
	}
	if node.Kind == yaml.ScalarNode && (masked == nil || masked.Value != node.Value) {
		t := taint{mask, variables}
		if masked != nil {
			t.masked = masked.Value
		}
		r.taints = append(r.taints, t)
		node.Column = -len(r.taints)
	}
	for i, child := range node.Content {
		var other *yaml.Node
		if masked != nil {
			other = masked.Content[i]
		}
		r.taintDifferences(child, other, variables)
	}
}

// taintDocuments is taintDifferences for the documents of a text.
func (r *reader) taintDocuments(roots []*yaml.Node, t taint) {
	masked, _ := documents([]byte(t.masked))
	r.taintDifferences(&yaml.Node{Content: roots}, &yaml.Node{Content: masked}, t.variables)
}

// tainted returns the tainted scalars within a node, which may be nil.
func (r *reader) tainted(node *yaml.Node) (found []*yaml.Node) {
	switch {
	case node == nil || len(r.taints) == 0 || r.err != nil: // After an error, aliases may be unbounded.
		return nil
	case node.Kind == yaml.AliasNode:
		return r.tainted(node.Alias)
	case r.taintOf(node) != nil:
		return []*yaml.Node{node}
	}
	for _, child := range node.Content {
		found = append(found, r.tainted(child)...)
	}
	return found
}

func (r *reader) isSecret(fields ...field) bool {
	return slices.ContainsFunc(fields, func(f field) bool { return r.tainted(f.node) != nil })
}

// variablesOf returns the names of the secret variables that produced a field.
func (r *reader) variablesOf(f field) (names []string) {
	for _, node := range r.tainted(f.node) {
		names = append(names, r.taintOf(node).variables...)
	}
	return names
}

// publicFlags returns the flags that allow variables in plain text.
func publicFlags(variables []string) string {
	return "--public " + strings.Join(slices.Compact(slices.Sorted(slices.Values(variables))), ",")
}

// requirePlain records the secret variables of a field that a fleet cannot encrypt.
func (r *reader) requirePlain(f field) {
	if names := r.variablesOf(f); names != nil {
		if r.unencryptable == nil {
			r.firstUnencryptable = f
		}
		r.unencryptable = append(r.unencryptable, names...)
	}
}

// hide keeps a secret out of messages.
func (r *reader) hide(value string) {
	r.source.Secrets.Hide(value)
	if len(value) >= distinctive {
		r.distinctive[value] = true
	}
}

// addDistinctive encrypts long secrets wherever they occur, as a second line of defence. It omits
// those that the user has also written in a plain file.
func (r *reader) addDistinctive() {
	for value := range r.distinctive {
		plain := false
		for _, f := range r.files {
			plain = plain || !f.secret && !f.variables && bytes.Contains(f.text, []byte(value))
		}
		if !plain {
			r.source.Secrets.Add(value)
		}
	}
}

// markIf marks a field of the config as secret if any of its inputs is.
func (n *node) markIf(name string, inputs ...field) {
	if n.isSecret(inputs...) {
		n.Secret = append(n.Secret, configdiff.At(name))
	}
}

// mark marks the fields that the tainted scalars of a node set, when it is merged at a field. A
// list is one field.
func (n *node) mark(at configdiff.Change, value *yaml.Node) {
	switch {
	case n.tainted(value) == nil:
	case value.Kind == yaml.AliasNode:
		n.mark(at, value.Alias)
	case value.Kind != yaml.MappingNode:
		n.Secret = append(n.Secret, at)
	default:
		for pair := range slices.Chunk(value.Content, 2) {
			key := field{}.inner("", pair[0]).node
			switch {
			case key.ShortTag() == "!!merge":
				n.mark(at, pair[1])
			case n.taintOf(key) != nil:
				n.Secret = append(n.Secret, at.Below(key.Value))
			default:
				n.mark(at.Below(key.Value), pair[1])
			}
		}
	}
}

// markPatch marks the fields that a document of a strategic-merge patch makes secret.
func (n *node) markPatch(root *yaml.Node) {
	if n.tainted(root) == nil {
		return
	}
	var id struct{ Kind, Name yaml.Node }
	_ = root.Decode(&id) // The patch has been applied, so it is a mapping.
	kind, name := field{}.inner("", &id.Kind), field{}.inner("", &id.Name)
	at := configdiff.At(kind.node.Value)
	if at.Document.Name = name.node.Value; n.isSecret(kind, name) {
		n.Secret = append(n.Secret, at)
	}
	n.mark(at, root)
}

// markOperations is markPatch for a JSON patch, which can also copy a secret.
func (n *node) markOperations(operations []operation) {
	for _, o := range operations {
		to, inList := fieldAt(o.Path.Value)
		from, _ := fieldAt(o.From.Value)
		copied := o.From.Kind != 0 && (slices.ContainsFunc(n.Secret, from.Overlaps) || n.redacts(from))
		if copied || n.tainted(&o.Path) != nil || inList && n.tainted(&o.Value) != nil {
			n.Secret = append(n.Secret, to)
		} else {
			n.mark(to, &o.Value)
		}
	}
}

// redacts reports whether Talos considers a part of a field secret.
func (n *node) redacts(at configdiff.Change) bool {
	redacted, err := configdiff.Between(n.Config, n.Config.RedactSecrets("redacted"))
	return err != nil || slices.ContainsFunc(redacted, at.Overlaps)
}

// fieldAt converts a JSON pointer to the field that it is in.
func fieldAt(pointer string) (at configdiff.Change, inList bool) {
	for _, key := range strings.Split(pointer, "/")[1:] {
		if _, err := strconv.Atoi(key); err == nil || key == "-" {
			return at, true
		}
		at = at.Below(strings.NewReplacer("~1", "/", "~0", "~").Replace(key))
	}
	return at, false
}

// emitted is a document that was generated from a field with secrets.
type emitted struct {
	at   configdiff.Change
	text string
}

// markEmitted marks the generated documents that contain a secret of their field. If a secret is
// in none, Talos may have normalized it, so all documents of the field are marked.
func (n *node) markEmitted() {
	for source, documents := range n.emitted {
		for _, secret := range n.tainted(source) {
			has := func(d emitted) bool { return strings.Contains(d.text, strings.ToLower(secret.Value)) }
			found := slices.ContainsFunc(documents, has)
			for _, d := range documents {
				if !found || has(d) {
					n.Secret = append(n.Secret, d.at)
				}
			}
		}
	}
}

func (n *node) recordEmitted(f field, kind string, document object) {
	if n.isSecret(f) {
		at := configdiff.At(kind)
		at.Document.Name, _ = document["name"].(string)
		n.emitted[f.node] = append(n.emitted[f.node], emitted{at, strings.ToLower(fmt.Sprint(document))})
	}
}

// withoutSecrets returns the v1alpha1 document of a config without its secret fields, or nil.
func (n *node) withoutSecrets(provider config.Provider) *v1alpha1.Config {
	if !slices.ContainsFunc(n.Secret, func(c configdiff.Change) bool { return c.Document.Kind == "" }) {
		return provider.RedactSecrets("redacted").RawV1Alpha1()
	}
	fields := convert[object](n.reader, n.at, provider.RawV1Alpha1())
	for _, secret := range n.Secret {
		if secret.Document.Kind == "" {
			takePath(fields, secret.Path)
		}
	}
	var public v1alpha1.Config
	if talosyaml.Unmarshal(n.marshal(n.at, fields), &public) != nil {
		return nil
	}
	return container.NewV1Alpha1(&public).RedactSecrets("redacted").RawV1Alpha1()
}
