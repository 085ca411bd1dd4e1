package sealed

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// structural are keys whose values say what a text is and are no secret. Hiding them in every log would hide the versions and
// kinds of everything else.
var structural = []string{"apiVersion", "kind", "op"}

// public has the hosts of public registries, which encrypted credentials name, and the words of
// Ichor's own commands. Hiding them would ruin every image's name and every remedy.
var public = []string{
	"docker.io", "registry-1.docker.io", "ghcr.io", "gcr.io", "quay.io", "registry.k8s.io", "factory.talos.dev",
	"cluster", "machine", "kubelet", "worker", "backup", "restore", "reboot", "upgrade", "remove", "status",
}

// IsPublic reports whether a value is known to be no secret.
func IsPublic(value string) bool { return slices.Contains(public, value) }

// Scalars gives the values in a YAML or JSON text: every scalar that is not a mapping's key or the value of a structural one,
// as written, the parts of it that may be secrets by themselves, and the text as a whole when it is no YAML. Sorted, nothing twice, blank ones left out.
func Scalars(data []byte) []string {
	documents, err := yamllimit.Parse(data)
	if _, exceeded := errors.AsType[*yamllimit.Error](err); exceeded {
		return nil // Every reader refuses such a text without quoting it.
	}
	var values []string
	if err != nil {
		values = append(values, strings.TrimSpace(string(data)))
	}
	for _, document := range documents {
		values = collect(document, values, 0)
	}
	slices.Sort(values)
	values = slices.Compact(values)
	return slices.DeleteFunc(values, func(value string) bool { return strings.TrimSpace(value) == "" || IsPublic(value) })
}

var expression = regexp.MustCompile(`(?s)\$\{\{.*?\}\}`)

// maxParts is one more than the expressions that a patch may have.
const maxParts = 1001

// maxDepth bounds the walk; no config is as deep.
const maxDepth = 200

func collect(node *yaml.Node, values []string, depth int) []string {
	if depth > maxDepth {
		return values
	}
	switch node.Kind {
	case yaml.ScalarNode:
		// An expanded patch keeps only the text around its expressions.
		values = append(values, node.Value)
		values = append(values, expression.Split(node.Value, maxParts)...)
		return append(values, Parts(node.Value)...)
	case yaml.MappingNode:
		for n := 0; n+1 < len(node.Content); n += 2 {
			if node.Content[n+1].Kind == yaml.ScalarNode && slices.Contains(structural, node.Content[n].Value) {
				continue
			}
			values = collect(node.Content[n+1], values, depth+1)
		}
	case yaml.DocumentNode, yaml.SequenceNode:
		for _, child := range node.Content {
			values = collect(child, values, depth+1)
		}
	}
	return values
}
