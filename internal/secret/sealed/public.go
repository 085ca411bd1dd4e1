package sealed

import (
	"maps"
	"slices"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// PublicScalars is the opposite of [Scalars]: it returns the keys and values that a plain YAML text
// makes public. A text that cannot be parsed has none.
func PublicScalars(data []byte) (values []string) {
	documents, err := yamllimit.Parse(data)
	if err != nil {
		return nil
	}
	for _, document := range documents {
		values = collectPublic("", document, values, 0)
	}
	return values
}

func collectPublic(name string, node *yaml.Node, values []string, depth int) []string {
	if depth > maxDepth {
		return values
	}
	switch node.Kind {
	case yaml.ScalarNode:
		values = append(values, publicParts(name, node.Value)...)
	case yaml.MappingNode:
		for n := 0; n+1 < len(node.Content); n += 2 {
			// The key of a label can be the value of another setting.
			if key := node.Content[n].Value; !isWord(key) {
				values = append(values, publicParts("", key)...)
			}
			values = collectPublic(innerName(name, node, n), node.Content[n+1], values, depth+1)
		}
	case yaml.DocumentNode, yaml.SequenceNode:
		for n, child := range node.Content {
			values = collectPublic(itemName(name, node.Content[:n]), child, values, depth+1)
		}
	}
	return values
}

// publicParts returns what a plain file makes public with a setting: the value, and the parts that
// [Secrets] would find in it. It leaves out credentials, which stay hidden even in a plain file.
func publicParts(name, value string) []string {
	if len(value) < scrub.MinLength || SuggestsSecret(name) {
		return nil
	}
	if IsOrdinary(value) {
		return []string{value}
	}
	search := newSearch()
	search.text(name, value)
	search.found[value] = true
	// A part of a credential, or a text around one, could reveal it.
	if search.hasCredential {
		return nil
	}
	return slices.Collect(maps.Keys(search.found))
}
