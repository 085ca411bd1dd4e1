package talosrelease

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"go.yaml.in/yaml/v4"
)

// newValue is a kind of value that is newer than its field.
type newValue struct {
	// field is "KIND path".
	field   string
	name    string
	matches func(reflect.Value) bool
}

var newerValues = func() map[string][]*Field {
	index := map[string][]*Field{}
	for _, r := range releases {
		for version, values := range r.values {
			for _, v := range values {
				kind, dotted, _ := strings.Cut(v.field, " ")
				index[kind] = append(index[kind], &Field{Kind: kind, Path: strings.Split(dotted, "."), Value: v.name, matches: v.matches, since: []string{version}})
			}
		}
	}
	return index
}()

// NewerValues is like [NewerFields], for the values that some supported version does not understand.
func NewerValues(document config.Document) (found []*Field) {
	for _, f := range newerValues[document.Kind()] {
		if value := valueAt(reflect.ValueOf(document), f.Path); value.IsValid() && f.matches(value) {
			found = append(found, f)
		}
	}
	return found
}

// valueAt follows YAML names through structs. The result is invalid if one of them is absent.
func valueAt(v reflect.Value, path []string) reflect.Value {
	for _, name := range path {
		v = reflect.Indirect(v)
		if v.Kind() != reflect.Struct {
			return reflect.Value{}
		}
		field, found := fieldNamed(v.Type(), name)
		if !found {
			return reflect.Value{}
		}
		v = v.FieldByIndex(field.Index)
	}
	return v
}

func contains(text string) func(reflect.Value) bool { return matches(regexp.QuoteMeta(text)) }

func matches(pattern string) func(reflect.Value) bool {
	compiled := regexp.MustCompile(pattern)
	return func(v reflect.Value) bool { return compiled.MatchString(fmt.Sprint(v.Interface())) }
}

// hasList reports whether a map of extraArgs has a list. Only the encoder tells a list of one from a string.
func hasList(args reflect.Value) bool {
	for _, value := range args.Seq2() {
		var node yaml.Node
		if node.Encode(value.Interface()) == nil && node.Kind == yaml.SequenceNode {
			return true
		}
	}
	return false
}
