package cleartext

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
)

// Rejoin returns YAML as its author probably meant it, for a search for secrets. It reads
// {password:secret} and {password: se,cret} as one name and value each. It does not modify node.
func Rejoin(node *yaml.Node) *yaml.Node {
	if len(node.Content) == 0 {
		return node
	}
	joined := *node
	joined.Content = make([]*yaml.Node, len(node.Content))
	for n, child := range node.Content {
		joined.Content[n] = Rejoin(child)
	}
	if node.Kind == yaml.MappingNode {
		rejoinPairs(joined.Content)
	}
	return &joined
}

// rejoinPairs ignores the order of the keys, because an inline patch has lost it.
func rejoinPairs(content []*yaml.Node) {
	tail := ""
	for pair := range slices.Chunk(content, 2) {
		key := pair[0]
		if userfile.HasValue(pair[1]) {
			continue
		}
		tail += "," + key.Value
		if name, value, found := strings.Cut(key.Value, ":"); found {
			pair[0] = stringAt(key, name)
			pair[1] = stringAt(key, value)
		}
	}
	if tail == "" {
		return
	}
	for pair := range slices.Chunk(content, 2) {
		name, value := pair[0].Value, pair[1].Value
		// A longer value is found without its end.
		mayBeCut := pair[1].Kind == yaml.ScalarNode && pair[1].Style == 0 && value != "" && len(value) < shortestVariable
		rest := strings.Replace(tail, ","+name+":"+value, "", 1)
		if mayBeCut && NamesSecret(name) && userfile.HasValue(pair[1]) {
			pair[1] = stringAt(pair[1], value+rest)
		}
	}
}

func stringAt(place *yaml.Node, value string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value, Line: place.Line, Column: place.Column}
}
