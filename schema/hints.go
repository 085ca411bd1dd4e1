package schema

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/plural"
)

// wanted says what a field that isn't there must be.
func (d *decoder) wanted(of reflect.Type, f field) string {
	for of.Kind() == reflect.Pointer {
		of = of.Elem()
	}
	switch {
	case f.form != nil && f.form.want != "":
		return "; it must be " + f.form.want
	case of == reflect.TypeFor[time.Time](), of.Kind() != reflect.Struct:
		return ""
	}
	var needed []string
	for _, inner := range d.layouts.of(of).fields {
		if inner.required {
			needed = append(needed, inner.name)
		}
	}
	if len(needed) == 0 {
		return ""
	}
	return "; indent its fields below it: " + plural.Join(needed, "and")
}

// meantTruth is the hint for a text that means true or false elsewhere.
func meantTruth(n *yaml.Node) string {
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on", "y":
		return "; write true, without quotes"
	case "false", "no", "off", "n":
		return "; write false, without quotes"
	}
	return ""
}

// asWritten is the hint for a mapping that has one form or two.
func (d *decoder) asWritten(of reflect.Type, n *yaml.Node) string {
	switch of {
	case reflect.TypeFor[Patch]():
		return "; for example, file: patches/time.yaml"
	case reflect.TypeFor[FileRef]():
		return "; for example, {file: secrets.age}"
	case reflect.TypeFor[ClusterRef](), reflect.TypeFor[NameRef]():
		return "; for example, {name: prod}"
	}
	if n.Kind == yaml.SequenceNode {
		return "; write its fields without dashes"
	}
	return ""
}

// kindOf says what a field wants, for a problem.
func kindOf(into reflect.Value) string {
	switch into.Interface().(type) {
	case time.Time:
		return `a time, such as 2026-11-29T10:00:00Z`
	case Duration:
		return `a duration, such as 10m`
	case IntOrPercent:
		return `a number or a percentage, such as 1 or "25%"`
	}
	switch into.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.Int:
		return "an integer"
	}
	return "a string"
}

// described says what a node is, for a problem. A text isn't shown: what stands at the wrong place may be a secret.
func described(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case isNull(n):
		return "nothing"
	}
	switch n.ShortTag() {
	case "!!int", "!!float":
		return "the number " + cut(n.Value)
	case "!!bool":
		return n.Value
	case "!!str", "!!timestamp":
		if count := len([]rune(n.Value)); count != 1 {
			return fmt.Sprintf("a string of %d characters", count)
		}
		return "a string of 1 character"
	}
	return "a value with the tag " + shown(n.Tag)
}
