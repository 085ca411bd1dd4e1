package approval

import (
	"cmp"
	"errors"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/scaffold"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
)

var errLayout = errors.New("the fields to edit use YAML anchors, tags or multi-line values")

// rewrite copies a machine's approval fields into its document. It splices text, because
// re-encoding would reformat the rest of the file.
func rewrite(data []byte, m *schema.TalosMachine) ([]byte, error) {
	f := &file{}
	if err := f.parse(string(data)); err != nil {
		return nil, err
	}
	f.target = slices.IndexFunc(f.values, func(doc any) bool {
		return valueAt(doc, "kind") == "TalosMachine" && valueAt(doc, "metadata", "name") == m.Metadata.Name &&
			valueAt(doc, "spec", "clusterRef", "name") == m.Spec.ClusterRef.Name
	})
	if f.target < 0 {
		return nil, errors.New("the file no longer declares it")
	}
	at := m.Spec.ApprovalDecision.At.Format(time.RFC3339)
	by := strconv.Quote(m.Spec.ApprovalDecision.By)
	fields := []field{
		{"spec", "fingerprint", scaffold.Scalar(m.Spec.Fingerprint), "uuid"},
		{"spec", "approved", "true", "fingerprint"},
	}
	if valueAt(f.values[f.target], "spec", "approvalDecision") == nil {
		fields = append(fields, field{"spec", "approvalDecision", "{at: " + at + ", by: " + by + "}", "approved"})
	} else {
		fields = append(fields, field{"spec.approvalDecision", "at", at, "by"}, field{"spec.approvalDecision", "by", by, "at"})
	}
	for _, field := range fields {
		if err := f.set(field); err != nil {
			return nil, err
		}
	}
	return []byte(f.text), nil
}

// field is a key and its value as YAML text. A missing key is inserted below the key after.
type field struct{ parent, key, value, after string }

// file holds YAML text and its documents, both as nodes and decoded.
type file struct {
	text   string
	nodes  []*yaml.Node
	values []any
	target int
}

func (f *file) parse(text string) error {
	f.text, f.nodes, f.values = text, nil, nil
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var node yaml.Node
		var value any
		err := decoder.Decode(&node)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = node.Decode(&value)
		}
		if err != nil {
			return err
		}
		f.nodes, f.values = append(f.nodes, &node), append(f.values, value)
	}
}

// set changes one field, and parses the result to prove that nothing else changed.
func (f *file) set(field field) error {
	path := strings.Split(field.parent, ".")
	parent := yamlnode.Child(f.nodes[f.target].Content[0], path...)
	want := f.values
	mapping, ok := valueAt(want[f.target], path...).(map[string]any)
	var value any
	if parent == nil || !ok || yaml.Unmarshal([]byte(field.value), &value) != nil {
		return errLayout
	}
	mapping[field.key] = value
	if f.parse(f.splice(parent, field)) != nil || !reflect.DeepEqual(f.values, want) {
		return errLayout
	}
	return nil
}

var quotedScalar = regexp.MustCompile(`^("(\\.|[^"\\])*"|'(''|[^'])*')`)

// splice returns the text with the field set, or unchanged if it finds no position for it.
func (f *file) splice(parent *yaml.Node, field field) string {
	if _, old := yamlnode.Entry(parent, field.key); old != nil {
		head, tail := f.cut(old)
		tail = strings.TrimPrefix(tail, cmp.Or(quotedScalar.FindString(tail), old.Value))
		return head + field.value + strings.TrimPrefix(tail, scaffold.UnapprovedComment)
	}
	key, _ := yamlnode.Entry(parent, field.after)
	if key == nil {
		return f.text
	}
	head, tail := f.cut(key)
	pair := field.key + ": " + field.value
	if parent.Style&yaml.FlowStyle != 0 {
		return head + pair + ", " + tail
	}
	newline := "\n"
	if strings.Contains(f.text, "\r\n") {
		newline = "\r\n"
	}
	end := strings.IndexAny(tail+"\n", "\r\n")
	return head + tail[:end] + newline + strings.Repeat(" ", key.Column-1) + pair + tail[end:]
}

// cut splits the text at the start of a node.
func (f *file) cut(node *yaml.Node) (head, tail string) {
	tail = f.text
	for range node.Line - 1 {
		_, tail, _ = strings.Cut(tail, "\n")
	}
	for range node.Column - 1 {
		_, size := utf8.DecodeRuneInString(tail)
		tail = tail[size:]
	}
	return f.text[:len(f.text)-len(tail)], tail
}

func valueAt(value any, path ...string) any {
	for _, key := range path {
		mapping, _ := value.(map[string]any)
		value = mapping[key]
	}
	return value
}
