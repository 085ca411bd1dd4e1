package render

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamlnode"
	"ichor.maesh.dev/schema"
)

// retyped reports the literals of a free-form field that Talos uses as strings.
func retyped(source schema.Source, field string, isString func(keys []string) bool) []*Error {
	var found []*Error
	for _, l := range source.Literals {
		if l.Field == field && isString(l.Keys) {
			found = append(found, &Error{Position: l.Position, Message: fmt.Sprintf("%.100s is written as %s, which YAML reads as %s; put it in quotes: %q",
				printable.Text(strings.Join(l.Keys, ".")), l.Written, l.Read, l.Written)})
		}
	}
	return found
}

// retypedValues reports the literals in spec.values, any of which may become a string. A number
// with a base prefix is meant as a number.
func retypedValues(source schema.Source) []*Error {
	source.Literals = slices.DeleteFunc(slices.Clone(source.Literals), func(l schema.Literal) bool {
		return strings.HasPrefix(l.Written, "0o") || strings.HasPrefix(l.Written, "0x") || strings.EqualFold(l.Written, l.Read)
	})
	return retyped(source, "spec.values", func([]string) bool { return true })
}

// isStringField reports whether the keys lead to a string in a document type, which may be nil.
func isStringField(t reflect.Type, keys []string) bool {
	switch {
	case t == nil:
		return false
	case t.Kind() == reflect.Pointer, t.Kind() == reflect.Slice:
		return isStringField(t.Elem(), keys)
	case len(keys) == 0:
		return t.Kind() == reflect.String || t.Name() == "ArgValue" // one or more strings
	case t.Kind() == reflect.Map:
		return isStringField(t.Elem(), keys[1:])
	}
	return t.Kind() == reflect.Struct && isStringField(yamlnode.FieldTypes(t)[keys[0]], keys[1:])
}
