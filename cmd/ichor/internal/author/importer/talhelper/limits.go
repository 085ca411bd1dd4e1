package talhelper

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
	talosyaml "go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

var errVariableSize = fmt.Errorf("variables expand to more than %d MiB; make them smaller", yamllimit.MaxSize>>20)

// within reports whether a check of package yamllimit passed. Other errors are left to the parser.
func (r *reader) within(f file, err error) bool {
	if exceeded, ok := errors.AsType[*yamllimit.Error](err); ok {
		r.failf(f.at(max(exceeded.Line, 1)), "%s", exceeded.Message)
	}
	return r.err == nil
}

// count adds documents to a usage. Unlike a check of their text, it sees substituted variables.
func (r *reader) count(usage *yamllimit.Usage, f file, roots ...*yaml.Node) bool {
	copies := map[*yaml.Node]*talosyaml.Node{}
	kinds := map[yaml.Kind]talosyaml.Kind{yaml.MappingNode: talosyaml.MappingNode, yaml.AliasNode: talosyaml.AliasNode}
	var copyOf func(*yaml.Node) *talosyaml.Node
	copyOf = func(node *yaml.Node) *talosyaml.Node {
		if node == nil || copies[node] != nil {
			return copies[node]
		}
		copied := &talosyaml.Node{Kind: kinds[node.Kind], Value: node.Value, Line: node.Line}
		copies[node] = copied
		copied.Alias = copyOf(node.Alias)
		for _, child := range node.Content {
			copied.Content = append(copied.Content, copyOf(child))
		}
		return copied
	}
	for _, root := range roots {
		if !r.within(f, usage.Add(copyOf(root))) {
			break
		}
	}
	return r.err == nil
}

var definition = regexp.MustCompile(`^\s*(?:export\s+)?([\w.]+)\s*[:=]`)

// boundVariables estimates the size of a talenv file, whose variables can refer to earlier ones.
func (r *reader) boundVariables(f file) bool {
	sizes, name, total := map[string]int{}, "", 0
	for n, line := range strings.Split(string(f.text), "\n") {
		if match := definition.FindStringSubmatch(line); match != nil {
			name = match[1]
		}
		size := len(line)
		for _, match := range reference.FindAllStringSubmatch(line, -1) {
			size += sizes[match[1]]
		}
		sizes[name] += size
		if total += size; total > yamllimit.MaxSize {
			return r.ok(f.at(n+1), errVariableSize)
		}
	}
	return true
}
