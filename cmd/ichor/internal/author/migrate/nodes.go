package migrate

import (
	"bytes"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/moves"
)

// parse returns the documents of a file, without anchors, because a moved value may leave its alias's document.
func parse(text []byte) (documents []*yaml.Node, err error) {
	// The parser misplaces comments that end in CRLF.
	parsed, err := yamllimit.Parse(bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n")))
	for _, document := range parsed {
		if len(document.Content) > 0 && document.Content[0].ShortTag() != "!!null" {
			documents = append(documents, flatten(document))
		}
	}
	return documents, err
}

// flatten copies a node, and replaces its aliases and merge keys with what they stand for.
func flatten(node *yaml.Node) *yaml.Node {
	if node.Kind == yaml.AliasNode {
		return flatten(node.Alias)
	}
	made := *node
	made.Anchor, made.Content = "", nil
	for _, child := range node.Content {
		made.Content = append(made.Content, flatten(child))
	}
	if key, merged := moves.Entry(&made, "<<"); key != nil && key.ShortTag() == "!!merge" {
		remove(&made, key)
		sources := []*yaml.Node{merged}
		if merged.Kind == yaml.SequenceNode {
			sources = merged.Content
		}
		for _, source := range sources {
			for pair := range slices.Chunk(source.Content, 2) {
				if yamlnode.Child(&made, pair[0].Value) == nil {
					made.Content = append(made.Content, pair...)
				}
			}
		}
	}
	return &made
}

func scalar(text string) *yaml.Node { return &yaml.Node{Kind: yaml.ScalarNode, Value: text} }

func quoted(text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: text}
}

func mapping(content ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: content}
}

func deletion() *yaml.Node { return mapping(scalar("$patch"), scalar("delete")) }

func isDeletion(node *yaml.Node) bool { return yamlnode.Child(node, "$patch") != nil }

func document(root *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{root}}
}

// ensure returns the mapping at a path, and creates what is missing.
func ensure(node *yaml.Node, path ...string) *yaml.Node {
	for _, name := range path {
		if value := yamlnode.Child(node, name); value == nil || value.Kind != yaml.MappingNode {
			set(node, scalar(name), mapping())
		}
		node = yamlnode.Child(node, name)
	}
	return node
}

// set merges an entry into a mapping as Talos would: it joins mappings and lists, and replaces other values.
func set(into, key, value *yaml.Node) {
	switch old := yamlnode.Child(into, key.Value); {
	case old == nil:
		into.Content = append(into.Content, key, value)
	case old.Kind == yaml.MappingNode && value.Kind == old.Kind:
		for pair := range slices.Chunk(value.Content, 2) {
			set(old, pair[0], pair[1])
		}
	case old.Kind == yaml.SequenceNode && value.Kind == old.Kind:
		old.Content = append(old.Content, value.Content...)
	default:
		comment := old.LineComment
		*old = *value
		old.LineComment = comment
	}
}

func remove(mapping, key *yaml.Node) {
	n := slices.Index(mapping.Content, key)
	mapping.Content = slices.Delete(mapping.Content, n, n+2)
}

// comments returns the comment lines within nodes.
func comments(nodes ...*yaml.Node) (lines []string) {
	for _, node := range nodes {
		lines = slices.Concat(lines, strings.Split(node.HeadComment, "\n"), []string{node.LineComment}, comments(node.Content...), strings.Split(node.FootComment, "\n"))
	}
	return slices.DeleteFunc(lines, func(line string) bool { return line == "" })
}

// above adds comment lines above the first key of a mapping.
func above(mapping *yaml.Node, lines ...string) {
	key := mapping.Content[0]
	key.HeadComment = strings.Trim(strings.Join(lines, "\n")+"\n"+key.HeadComment, "\n")
}
