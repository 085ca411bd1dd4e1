package expand

import (
	"bytes"

	"go.yaml.in/yaml/v4"
)

// Encode returns the text of expanded documents. It quotes every string that the patch did not
// write plain, so the text reads back as the same values.
func Encode(documents []*yaml.Node) ([]byte, error) {
	var text bytes.Buffer
	for _, document := range documents {
		encoded, err := yaml.Marshal(quoted(document))
		if err != nil {
			return nil, err
		}
		text.WriteString("---\n")
		text.Write(encoded)
	}
	return text.Bytes(), nil
}

// quoted copies a node without comments. Block style puts each value on its own line, for errors.
func quoted(n *yaml.Node) *yaml.Node {
	made := &yaml.Node{Kind: n.Kind, Tag: n.Tag, Value: n.Value, Anchor: n.Anchor, Alias: n.Alias, Style: n.Style & yaml.TaggedStyle}
	if n.Kind == yaml.ScalarNode && n.Style&^yaml.TaggedStyle != 0 {
		made.Style |= yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		made.Content = append(made.Content, quoted(child))
	}
	return made
}
