// Package yamlnode finds nodes in parsed YAML. It follows no aliases or merge keys unless it says so.
package yamlnode

import (
	"slices"

	"go.yaml.in/yaml/v4"
)

// Entry returns a key of a mapping and its value. Both are nil if the key or the mapping is missing.
func Entry(mapping *yaml.Node, name string) (key, value *yaml.Node) {
	if mapping != nil && mapping.Kind == yaml.MappingNode {
		for pair := range slices.Chunk(mapping.Content, 2) {
			if pair[0].Value == name {
				return pair[0], pair[1]
			}
		}
	}
	return nil, nil
}

// Child returns the value at a path of keys, or nil.
func Child(node *yaml.Node, path ...string) *yaml.Node {
	for _, name := range path {
		_, node = Entry(node, name)
	}
	return node
}

// Text returns the text of the scalar at a path of keys, or "".
func Text(node *yaml.Node, path ...string) string {
	if node = Child(node, path...); node == nil {
		return ""
	}
	return node.Value
}

// Resolve returns the node that an alias refers to. It returns any other node, or nil, unchanged.
func Resolve(node *yaml.Node) *yaml.Node {
	if node != nil && node.Kind == yaml.AliasNode {
		return node.Alias
	}
	return node
}

// LastLine returns the line on which the last value below a node starts.
func LastLine(node *yaml.Node) int {
	for len(node.Content) > 0 {
		node = node.Content[len(node.Content)-1]
	}
	return node.Line
}
