package render

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// listProblem refuses a patch whose document is a list: a JSON patch, or several documents written as one list.
func listProblem(provider config.Provider, patch *loadedPatch, root *yaml.Node) error {
	for _, item := range root.Content {
		if lookUp(item, []string{"op"}) != nil {
			if patch.sealed {
				return patch.words(nil, "JSON patches (RFC 6902) are not supported; write a strategic-merge patch")
			}
			return jsonPatchProblem(provider, root)
		}
	}
	return errors.New("a patch must be a mapping, or several documents separated by ---, not a list")
}

// maxOperations limits the JSON patches that are converted for the error message.
const maxOperations = 100

// jsonPatchProblem refuses a JSON patch (RFC 6902) and shows the strategic-merge patch that does the same, as far as
// there is one. Talos refuses JSON patches on configs of several documents, which all configs since contract v1.12 are.
func jsonPatchProblem(provider config.Provider, root *yaml.Node) error {
	var merged *yaml.Node
	for _, operation := range root.Content {
		step, ok := strategicForm(operation)
		if !ok || len(root.Content) > maxOperations {
			merged = nil
			break
		}
		merged = mergeNodes(merged, cloneNode(step))
	}
	if merged == nil {
		return errors.New("JSON patches (RFC 6902) are not supported, because Talos rejects them for multi-document " +
			"configs; write a strategic-merge patch, with '$patch: delete' to remove a field")
	}
	for _, field := range slices.Sorted(maps.Keys(owned)) { // whose values are not repeated
		if key, _ := locate(merged, strings.SplitN(field, ".", 3)); key != nil {
			return fmt.Errorf("JSON patches (RFC 6902) are not supported, and %s comes from %s; a patch may not set "+
				"or delete it", field, owned[field])
		}
	}
	text, err := yaml.Marshal(merged)
	if expected := applyOperations(provider, root); err != nil || expected == nil || !reflect.DeepEqual(expected, applyStrategic(provider, text)) {
		return errors.New("JSON patches (RFC 6902) are not supported, and this one has no direct strategic-merge " +
			"form; write one by hand, and check the result with 'ichor plan'")
	}
	return fmt.Errorf("JSON patches (RFC 6902) are not supported, because Talos rejects them for multi-document "+
		"configs; write instead: %s", oneLine(text))
}

// oneLine writes YAML in flow style, since an error is one line.
func oneLine(text []byte) string {
	var node yaml.Node
	if yaml.Unmarshal(text, &node) != nil {
		return strings.TrimSpace(string(text))
	}
	flow(&node)
	out, err := yaml.Marshal(&node)
	if err != nil {
		return strings.TrimSpace(string(text))
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func flow(node *yaml.Node) {
	if node.Kind == yaml.MappingNode || node.Kind == yaml.SequenceNode {
		node.Style = yaml.FlowStyle
	}
	for _, child := range node.Content {
		flow(child)
	}
}

// strategicForm turns one operation into nested keys. Places in lists have no such form, except the end ("-").
func strategicForm(operation *yaml.Node) (*yaml.Node, bool) {
	verb, where := lookUp(operation, []string{"op"}), lookUp(operation, []string{"path"})
	if verb == nil || where == nil || !strings.HasPrefix(where.Value, "/") || strings.Count(where.Value, "/") > maxNesting {
		return nil, false
	}
	value := lookUp(operation, []string{"value"})
	switch verb.Value {
	case "add", "replace":
		if value == nil {
			return nil, false
		}
	case "remove":
		value = mapping("$patch", &yaml.Node{Kind: yaml.ScalarNode, Value: "delete"})
	default:
		return nil, false
	}
	keys := strings.Split(where.Value, "/")[1:]
	for n := len(keys) - 1; n >= 0; n-- {
		key := pointerEscapes.Replace(keys[n])
		switch {
		case key == "-" && n == len(keys)-1:
			value = &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{value}}
		case key == "" || key == "-" || isIndex(key):
			return nil, false
		default:
			value = mapping(key, value)
		}
	}
	return value, true
}

func isIndex(key string) bool {
	_, err := strconv.Atoi(key)
	return err == nil
}

func mapping(key string, value *yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{{Kind: yaml.ScalarNode, Value: key}, value}}
}

// mergeNodes lays one nest of keys over another.
func mergeNodes(into, from *yaml.Node) *yaml.Node {
	switch {
	case into == nil:
		return from
	case into.Kind == yaml.SequenceNode && from.Kind == yaml.SequenceNode:
		into.Content = append(into.Content, from.Content...)
		return into
	case into.Kind != yaml.MappingNode || from.Kind != yaml.MappingNode:
		return from
	}
	for n := 0; n+1 < len(from.Content); n += 2 {
		found := false
		for m := 0; m+1 < len(into.Content); m += 2 {
			if into.Content[m].Value == from.Content[n].Value {
				into.Content[m+1], found = mergeNodes(into.Content[m+1], from.Content[n+1]), true
			}
		}
		if !found {
			into.Content = append(into.Content, from.Content[n], from.Content[n+1])
		}
	}
	return into
}

// cloneNode copies a tree, because concurrent renderings share the nodes of a patch.
func cloneNode(node *yaml.Node) *yaml.Node {
	clone := *node
	clone.Content = nil
	for _, child := range node.Content {
		clone.Content = append(clone.Content, cloneNode(child))
	}
	return &clone
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// applyOperations returns the v1alpha1 fields after a JSON patch, or nil if it fails. It supports
// what strategicForm does, and creates missing parents.
func applyOperations(provider config.Provider, root *yaml.Node) map[string]any {
	var operations []struct {
		Op, Path string
		Value    any
	}
	fields, err := meaning.FieldsOf(provider)
	if err != nil || root.Decode(&operations) != nil {
		return nil
	}
	for _, operation := range operations {
		pointer, appends := strings.CutSuffix(operation.Path, "/-")
		keys := strings.Split(strings.TrimPrefix(pointer, "/"), "/")
		parent, last := fields, pointerEscapes.Replace(keys[len(keys)-1])
		for _, key := range keys[:len(keys)-1] {
			if key = pointerEscapes.Replace(key); yamlnode.NestedMap(parent, key) == nil {
				parent[key] = map[string]any{}
			}
			parent = yamlnode.NestedMap(parent, key)
		}
		switch list, _ := parent[last].([]any); {
		case operation.Op == "remove":
			delete(parent, last)
		case appends:
			parent[last] = append(list, operation.Value)
		default:
			parent[last] = operation.Value
		}
	}
	text, err := yaml.Marshal(fields)
	if err != nil {
		return nil
	}
	return fieldsOrNil(configloader.NewFromBytes(text))
}

// applyStrategic returns the v1alpha1 fields after a strategic-merge patch, or nil if it fails.
func applyStrategic(provider config.Provider, patch []byte) map[string]any {
	loaded, err := configloader.NewFromBytes(patch, configloader.WithAllowPatchDelete())
	if err != nil {
		return nil
	}
	return fieldsOrNil(configpatcher.StrategicMerge(provider, configpatcher.NewStrategicMergePatch(loaded)))
}

func fieldsOrNil(provider config.Provider, err error) map[string]any {
	if err != nil {
		return nil
	}
	fields, _ := meaning.FieldsOf(provider)
	return fields
}
