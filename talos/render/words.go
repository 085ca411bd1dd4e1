package render

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema/schematic"
)

// unknownKeys is how the loader begins its list of fields that a document has and Talos doesn't know.
const unknownKeys = "unknown keys found during decoding:"

var (
	unregistered      = regexp.MustCompile(`"([^"]*)" "([^"]*)": not registered`)
	wrongType         = regexp.MustCompile("(?s)^cannot (?:construct|unmarshal) !!(\\w+)(?: `(.*)`)? into (\\S+)$")
	colonWithoutSpace = regexp.MustCompile(`^[A-Za-z][\w-]*:[^/ ]`)
	documentHead      = regexp.MustCompile(`^error decoding document \S* \(line \d+\): `)
)

// yamlErrorText returns an error's text, with the YAML library's prefix shortened to the line.
func yamlErrorText(err error) string {
	failed, ok := errors.AsType[*yaml.LoadError](err)
	if !ok {
		return err.Error()
	}
	text := failed.Message
	if line := failed.Mark.Line; line > 0 {
		text = fmt.Sprintf("line %d: %s", line, text)
	}
	return strings.Replace(err.Error(), failed.Error(), text, 1)
}

// loaderProblem says in plain words, and where, why Talos's loader doesn't take a patch.
func loaderProblem(patch *loadedPatch, err error) (spot, string) {
	text := yamlErrorText(err)
	if strings.Contains(text, unknownKeys) {
		return unknownProblem(patch)
	}
	if match := unregistered.FindStringSubmatch(text); match != nil {
		return patch.spotOfValue(fmt.Sprintf("%q", match[1])),
			fmt.Sprintf("unknown Talos document kind %q with apiVersion %q", match[1], match[2])
	}
	where := patch.spotOfLine(lineIn(text))
	switch {
	case strings.Contains(text, "missing apiVersion"):
		return where, "the document has a kind but no apiVersion; Talos uses v1alpha1"
	case strings.Contains(text, "missing kind"):
		return where, "the document has no kind; only the main machine config (machine: and cluster:) may omit it"
	}
	for _, list := range []string{"construct errors:", "unmarshal errors:"} {
		if _, listed, ok := strings.Cut(text, list); ok {
			return where, typeProblems(patch, listed)
		}
	}
	return where, strings.TrimPrefix(documentHead.ReplaceAllString(text, ""), "decode error: ")
}

// schematicKey returns the key that shows a document of the patch to be a schematic, or nil.
func (p *loadedPatch) schematicKey() *yaml.Node {
	for _, document := range p.nodes {
		root := content(document)
		if root == nil || kindOf(root) != "" {
			continue
		}
		for pair := range slices.Chunk(root.Content, 2) {
			if schematic.IsSection(pair[0].Value) {
				return pair[0]
			}
		}
	}
	return nil
}

// typeProblems says which values have the wrong type: the first without its line, which the place tells.
func typeProblems(patch *loadedPatch, listed string) string {
	var said []string
	for _, line := range strings.Split(strings.ReplaceAll(strings.TrimSpace(listed), "; line ", "\nline "), "\n") {
		line = strings.TrimSpace(line)
		head, rest, ok := strings.Cut(line, ": ")
		if !ok || !strings.HasPrefix(head, "line ") {
			head, rest = "", line
		}
		if match := wrongType.FindStringSubmatch(rest); match != nil {
			found, expected := yamlName(match[1], match[2]), goName(match[3])
			if patch.hasSecret(strings.TrimSuffix(match[2], "...")) {
				found = strings.Replace(yamlName(match[1], ""), "the ", "a ", 1)
			}
			// YAML reads a line such as password:secret as one string.
			if match[1] == "str" && colonWithoutSpace.MatchString(match[2]) {
				found = "a string"
				expected += userfile.HiddenKeyAdvice
			}
			rest = fmt.Sprintf("found %s, expected %s", found, expected)
		}
		if len(said) > 0 && head != "" {
			rest += " (" + head + ")"
		}
		said = append(said, rest)
	}
	return strings.Join(said, "; ")
}

// hasSecret reports whether a value with some start stands under a key that suggests a secret. The decoder shortens long values.
func (p *loadedPatch) hasSecret(start string) bool {
	return p.find(func(keys []string, value string) bool {
		return strings.HasPrefix(value, start) && sealed.SuggestsSecret(lastKey(keys))
	}) != nil
}

func yamlName(tag, value string) string {
	names := map[string]string{"seq": "a list", "map": "a mapping", "int": "the number", "float": "the number", "bool": "the boolean",
		"str": "the string", "null": "nothing", "timestamp": "the time"}
	name, ok := names[tag]
	if !ok {
		name = "!!" + tag
	}
	if value != "" {
		name += fmt.Sprintf(" %q", value)
	}
	return name
}

func goName(kind string) string {
	kind = strings.TrimLeft(kind, "*")
	switch {
	case strings.HasPrefix(kind, "map["), strings.HasSuffix(kind, ".Args"):
		return "a mapping"
	case strings.HasPrefix(kind, "[]"), strings.HasSuffix(kind, "List"):
		return "a list"
	case kind == "bool":
		return "true or false"
	case kind == "string":
		return "a string"
	case strings.HasPrefix(kind, "int"), strings.HasPrefix(kind, "uint"), strings.HasPrefix(kind, "float"):
		return "a number"
	}
	if dot := strings.LastIndexByte(kind, '.'); dot >= 0 {
		kind = kind[dot+1:]
	}
	return "a " + kind
}

// maxNamed bounds how many unknown fields are named.
const maxNamed = 5

// unknownProblem names the fields that Talos doesn't know, and where the first of them stands.
func unknownProblem(patch *loadedPatch) (spot, string) {
	budget := maxVisits
	for _, document := range patch.nodes {
		root := content(document)
		found := unknownFields(documentType(root), root, "", &budget)
		if len(found) == 0 {
			continue
		}
		var names []string
		advice := ""
		for _, f := range found {
			path := under(f.above, f.key)
			mayEndSecret := f.hint == "" && sealed.MayHaveCutSecret(f.mapping, patch.inline != nil)
			if mayEndSecret || userfile.MayBeValue(f.key, f.hasValue) {
				path = "under " + cmp.Or(f.above, "the root")
				advice = userfile.HiddenKeyAdvice
			}
			names = append(names, path+f.hint)
		}
		of := "the machine config"
		if id := yamlID(root); id != "" {
			of = id
		}
		return found[0].spot, fmt.Sprintf("unknown field %s in %s%s", plural.List(names, maxNamed), of, advice)
	}
	return patch.firstSpot(), "it has unknown fields"
}

// documentType gives the type that Talos reads a document into; nil when it has none.
func documentType(root *yaml.Node) reflect.Type {
	kind := kindOf(root)
	if kind == "" {
		return reflect.TypeFor[v1alpha1.Config]()
	}
	return typeOfKind(scalarAt(root, "apiVersion"), kind)
}

// typeOfKind returns nil if Talos has no such kind of document.
func typeOfKind(apiVersion, kind string) reflect.Type {
	head, err := yaml.Marshal(map[string]string{"apiVersion": apiVersion, "kind": kind})
	if err != nil {
		return nil
	}
	loaded, err := configloader.NewFromBytes(head)
	if err != nil || len(loaded.Documents()) != 1 {
		return nil
	}
	return reflect.TypeOf(loaded.Documents()[0])
}

func scalarAt(root *yaml.Node, key string) string {
	if value := lookUp(root, []string{key}); value != nil {
		return value.Value
	}
	return ""
}

type unknownField struct {
	above, key, hint string
	spot             spot
	hasValue         bool
	mapping          *yaml.Node
}

var unmarshaler = reflect.TypeFor[yaml.Unmarshaler]()

// unknownFields lists the keys that have no field in the type.
func unknownFields(kind reflect.Type, node *yaml.Node, above string, budget *int) []unknownField {
	for kind != nil && kind.Kind() == reflect.Pointer {
		kind = kind.Elem()
	}
	node = yamlnode.Resolve(node)
	if *budget--; kind == nil || node == nil || *budget < 0 || above != "" && reflect.PointerTo(kind).Implements(unmarshaler) {
		return nil
	}
	var found []unknownField
	switch {
	case node.Kind == yaml.SequenceNode && kind.Kind() == reflect.Slice:
		for n, item := range node.Content {
			found = append(found, unknownFields(kind.Elem(), item, fmt.Sprintf("%s[%d]", above, n), budget)...)
		}
	case node.Kind == yaml.MappingNode && kind.Kind() == reflect.Map:
		for n := 0; n+1 < len(node.Content); n += 2 {
			found = append(found, unknownFields(kind.Elem(), node.Content[n+1], under(above, node.Content[n].Value), budget)...)
		}
	case node.Kind == yaml.MappingNode && kind.Kind() == reflect.Struct:
		found = unknownKeysOf(kind, node, above, budget)
	}
	return found
}

func under(above, key string) string {
	if above == "" {
		return key
	}
	return above + "." + key
}

func unknownKeysOf(kind reflect.Type, node *yaml.Node, above string, budget *int) []unknownField {
	known := yamlnode.FieldTypes(kind)
	if known == nil {
		return nil
	}
	var found []unknownField
	for n := 0; n+1 < len(node.Content); n += 2 {
		key, value := node.Content[n], node.Content[n+1]
		if key.Value == "<<" || key.Value == "$patch" && value.Value == "delete" {
			continue
		}
		if field, ok := known[key.Value]; ok {
			found = append(found, unknownFields(field, value, under(above, key.Value), budget)...)
			continue
		}
		hint := ""
		if near := nearestField(key.Value, known); near != "" {
			hint = fmt.Sprintf(" (did you mean %s?)", near)
		}
		found = append(found, unknownField{above: above, key: key.Value, hint: hint, spot: spotOf(key), hasValue: userfile.HasValue(value), mapping: node})
	}
	return found
}

// nearestField gives the field that was probably meant; none when two are equally near.
func nearestField(word string, fields map[string]reflect.Type) string {
	best, found := len(word)/3+1, ""
	for _, field := range slices.Sorted(maps.Keys(fields)) {
		switch distance := levenshtein.ComputeDistance(strings.ToLower(word), strings.ToLower(field)); {
		case distance < best:
			best, found = distance, field
		case distance == best && found != "":
			found = ""
		}
	}
	return found
}
