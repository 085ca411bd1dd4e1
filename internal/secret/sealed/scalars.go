package sealed

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// structural are keys whose values say what a text is and are no secret. Hiding them in every log would hide the versions and
// kinds of everything else.
var structural = []string{"apiVersion", "kind", "op"}

// KeyName stands for the name of a setting where a key is treated as a value. It suggests no secret.
const KeyName = "(entry)"

// Scalars returns the [Secrets] of every value in a YAML or JSON text, or the whole text if it is
// neither. It leaves out the values of structural keys, and all keys but [userfile.StrayKeys]. The result
// is sorted and has no duplicates.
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
		values = collect("", document, values, 0)
		for _, key := range userfile.StrayKeys(document) {
			values = append(values, Secrets(KeyName, key)...)
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

var expression = regexp.MustCompile(`(?s)\$\{\{.*?\}\}`)

// maxParts is one more than the expressions that a patch may have.
const maxParts = 1001

// maxDepth bounds the walk; no config is as deep.
const maxDepth = 200

func collect(name string, node *yaml.Node, values []string, depth int) []string {
	if depth > maxDepth {
		return values
	}
	switch node.Kind {
	case yaml.ScalarNode:
		values = append(values, Secrets(name, node.Value)...)
		if strings.Contains(node.Value, "${{") {
			// An expanded patch keeps only the text around its expressions.
			for _, text := range expression.Split(node.Value, maxParts) {
				values = append(values, Secrets(name, text)...)
			}
		}
	case yaml.AliasNode:
		// The anchor may stand under a name that suggests no secret.
		if node.Alias.Kind == yaml.ScalarNode && SuggestsSecret(name) {
			values = append(values, node.Alias.Value)
		}
	case yaml.MappingNode:
		for n := 0; n+1 < len(node.Content); n += 2 {
			if node.Content[n+1].Kind == yaml.ScalarNode && slices.Contains(structural, node.Content[n].Value) {
				continue
			}
			values = collect(innerName(name, node, n), node.Content[n+1], values, depth+1)
		}
	case yaml.DocumentNode, yaml.SequenceNode:
		for n, child := range node.Content {
			values = collect(itemName(name, node.Content[:n]), child, values, depth+1)
		}
	}
	return values
}

// innerName is nameOf for a mapping that has a name itself.
func innerName(name string, mapping *yaml.Node, n int) string {
	if longName.MatchString(name) {
		return name // Everything under a name such as passwords is one.
	}
	return nameOf(mapping, n)
}

// nameOf returns the name of the value whose key is at index n of a mapping. An environment variable
// has its name in another field.
func nameOf(mapping *yaml.Node, n int) string {
	if key := mapping.Content[n].Value; key != "value" {
		return key
	}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == "name" {
			return mapping.Content[i+1].Value
		}
	}
	return "value"
}

// itemName returns the name of a list's item: a flag such as --password just before it, or else the list's.
func itemName(list string, before []*yaml.Node) string {
	if len(before) == 0 {
		return list
	}
	if flag := before[len(before)-1].Value; strings.HasPrefix(flag, "-") && !strings.Contains(flag, "=") && SuggestsSecret(flag) {
		return flag
	}
	return list
}
