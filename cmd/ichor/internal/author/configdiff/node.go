package configdiff

import (
	"strconv"

	"go.yaml.in/yaml/v4"
)

func walk(node *yaml.Node, visit func(*yaml.Node)) {
	if node == nil {
		return
	}
	visit(node)
	for _, inner := range node.Content {
		walk(inner, visit)
	}
}

// fingerprint is equal for nodes with the same content.
func fingerprint(node *yaml.Node) string {
	var out []byte
	walk(node, func(n *yaml.Node) {
		out = strconv.AppendInt(append(out, n.ShortTag()...), int64(len(n.Content)+len(n.Value)), 10)
		out = append(append(out, ':'), n.Value...)
	})
	return string(out)
}

func scalar(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

// mapping builds a mapping from keys and values, without the empty values.
func mapping(pairs ...string) *yaml.Node {
	node := &yaml.Node{Kind: yaml.MappingNode}
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			node.Content = append(node.Content, scalar(pairs[i]), scalar(pairs[i+1]))
		}
	}
	return node
}
