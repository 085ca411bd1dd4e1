// Package yamledit adds to a user's YAML file without reformatting the rest of it.
package yamledit

import (
	"errors"
	"iter"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// ErrLayout means that the item cannot be added without changing anything else.
var ErrLayout = errors.New("the place to edit is empty, or uses YAML anchors or an unusual layout")

// maxTries bounds the positions that are tried, each of which parses the file.
const maxTries = 50

// Append adds an item to the list at path, in the document that contains line. It creates the list
// and its parents if needed. The item is one "key: value" pair, which must be valid inside braces.
func Append(data []byte, line int, path []string, item string) ([]byte, error) {
	documents, want, err := parse(string(data))
	if err != nil {
		return nil, err
	}
	var value any
	if err := yaml.Unmarshal([]byte("{"+item+"}"), &value); err != nil {
		return nil, err
	}
	target := len(documents) - 1
	for target > 0 && documents[target].Content[0].Line > line {
		target--
	}
	if target < 0 {
		return nil, ErrLayout
	}
	want[target] = appended(want[target], path, value)
	parent := documents[target].Content[0]
	for len(path) > 0 && yamlnode.Child(parent, path[0]) != nil {
		parent, path = yamlnode.Child(parent, path[0]), path[1:]
	}
	candidates := blockEdits(string(data), parent, path, item)
	if parent.Style&yaml.FlowStyle != 0 {
		candidates = flowEdits(string(data), parent, path, item)
	}
	// The parser does not say where a node ends, so each result is parsed to prove it.
	tries := 0
	for edited := range candidates {
		if _, got, err := parse(edited); err == nil && reflect.DeepEqual(got, want) {
			return []byte(edited), nil
		}
		if tries++; tries == maxTries {
			break
		}
	}
	return nil, ErrLayout
}

func parse(text string) (documents []*yaml.Node, values []any, err error) {
	if documents, err = yamllimit.Parse([]byte(text)); err != nil {
		return nil, nil, err
	}
	values = make([]any, len(documents))
	for n, document := range documents {
		if err := document.Decode(&values[n]); err != nil {
			return nil, nil, err
		}
	}
	return documents, values, nil
}

func appended(to any, path []string, item any) any {
	if len(path) == 0 {
		list, _ := to.([]any)
		return append(list, item)
	}
	mapping, ok := to.(map[string]any)
	if !ok {
		mapping = map[string]any{}
	}
	mapping[path[0]] = appended(mapping[path[0]], path[1:], item)
	return mapping
}

// blockEdits yields the text with new lines at each place where the parent may end.
func blockEdits(text string, parent *yaml.Node, missing []string, item string) iter.Seq[string] {
	newline := "\n"
	if strings.Contains(text, "\r\n") {
		newline = "\r\n"
	}
	indent, added := strings.Repeat(" ", max(parent.Column-1, 0)), ""
	deeper := indent + " "
	for n, key := range missing {
		if n > 0 {
			indent += "  "
		}
		added += indent + key + ":" + newline
	}
	added += indent + "- " + item + newline
	if !strings.HasSuffix(text, "\n") {
		text += newline
	}
	lines := strings.SplitAfter(text, "\n")
	return func(yield func(string) bool) {
		for n := yamlnode.LastLine(parent); n < len(lines); n++ {
			next := slices.IndexFunc(lines[n:], func(line string) bool { return strings.TrimSpace(line) != "" })
			if next >= 0 && strings.HasPrefix(lines[n+next], deeper) {
				continue
			}
			if !yield(strings.Join(lines[:n], "") + added + strings.Join(lines[n:], "")) {
				return
			}
		}
	}
}

// flowEdits yields the text with a new entry before each bracket that may close the parent.
func flowEdits(text string, parent *yaml.Node, missing []string, item string) iter.Seq[string] {
	added := "{" + item + "}"
	for n, key := range slices.Backward(missing) {
		if n == len(missing)-1 {
			added = key + ": [" + added + "]"
		} else {
			added = key + ": {" + added + "}"
		}
	}
	lines := strings.SplitAfter(text, "\n")
	start := len(strings.Join(lines[:min(yamlnode.LastLine(parent), len(lines))-1], ""))
	return func(yield func(string) bool) {
		for n := start; n < len(text); n++ {
			if (text[n] == ']' || text[n] == '}') && (!yield(text[:n]+", "+added+text[n:]) || !yield(text[:n]+added+text[n:])) {
				return
			}
		}
	}
}
