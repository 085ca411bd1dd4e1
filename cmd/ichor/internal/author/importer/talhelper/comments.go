package talhelper

import (
	"bytes"
	"strings"

	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/schema/schematic"
)

// comments are saved by node, because talhelper removes them before it substitutes variables.
type comments map[*yaml.Node]struct{ head, line, foot string }

func commentsOf(roots []*yaml.Node) comments {
	saved := comments{}
	walk(&yaml.Node{Content: roots}, func(node *yaml.Node) {
		if node.HeadComment+node.LineComment+node.FootComment != "" {
			saved[node] = struct{ head, line, foot string }{node.HeadComment, node.LineComment, node.FootComment}
		}
	})
	return saved
}

func joinComments(first, second string) string { return strings.TrimSpace(first + "\n" + second) }

// annotated returns copies of nodes with their saved comments and no others, because the end of a
// secret can be parsed as a comment. If masked is set, it replaces the secret scalars.
func (r *reader) annotated(nodes []*yaml.Node, saved comments, masked bool) (copies []*yaml.Node) {
	for _, node := range nodes {
		copied := *node
		if masked && r.taintOf(node) != nil {
			copied = yaml.Node{Kind: yaml.ScalarNode, Value: mask, Anchor: node.Anchor}
		}
		copied.HeadComment, copied.LineComment, copied.FootComment = saved[node].head, saved[node].line, saved[node].foot
		copied.Content = r.annotated(node.Content, saved, masked)
		copies = append(copies, &copied)
	}
	return copies
}

// commentedSchematic returns a schematic as the talconfig has it. It returns plain if there are no
// comments, or if the text is not complete without the rest of the talconfig.
func (r *reader) commentedSchematic(f field, id string, plain []byte) []byte {
	roots := r.annotated([]*yaml.Node{f.node}, r.comments, false)
	roots[0].Anchor = ""
	text := r.encode(f.at(), roots...)
	if same, err := schematic.ID(text); err != nil || same != id || !bytes.Contains(text, []byte("#")) {
		return plain
	}
	return text
}
