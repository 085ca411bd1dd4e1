package schema

import (
	"fmt"
	"reflect"
	"strconv"
	"time"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// decoder reads one document's nodes into a kind. It goes on after a problem, so that all of them are shown at once.
type decoder struct {
	file    string
	layouts *layouts
	budget  *budget
	root    reflect.Type
	// fields are the positions by path; base is the document's own.
	fields map[string]Position
	base   Position
	// texts are the places of the characters of expressions; lines are those of the file.
	texts    map[string]Text
	lines    *fileLines
	problems []located
	dropped  int
	refs     []reference
	literals []Literal
	// freePath is the path to the current value inside a free-form field.
	freePath []string
	// over is set when a bound is passed: nothing more is read then.
	over bool
}

// located is a problem at a place, before it is known to whom it belongs.
type located struct {
	at      Position
	message string
}

// reference is a file that a document refers to.
type reference struct {
	from, to string
	at       Position
	patch    bool
}

func (d *decoder) position(n *yaml.Node) Position {
	return Position{File: d.file, Line: n.Line, Column: n.Column}
}

func (d *decoder) problem(at Position, format string, args ...any) {
	if len(d.problems) >= maxProblems {
		d.dropped++
		return
	}
	d.problems = append(d.problems, located{at, fmt.Sprintf(format, args...)})
}

// at gives the position of a field by its path, or of what is around it.
func (d *decoder) at(field string) Position {
	return Source{Position: d.base, Fields: d.fields}.At(field)
}

// spend takes a value off the budget.
func (d *decoder) spend(n *yaml.Node, depth int) bool {
	if d.over {
		return false
	}
	d.budget.document--
	d.budget.file--
	d.budget.text -= len(yamlnode.Resolve(n).Value)
	message := ""
	switch {
	case depth > MaxDepth:
		message = fmt.Sprintf("the document is nested more than %d levels deep; reduce the nesting", MaxDepth)
	case d.budget.document < 0:
		message = fmt.Sprintf("the document has more than %d keys and values after expanding aliases; split it, or "+
			"use fewer aliases", MaxValues)
	case d.budget.text < 0:
		message = fmt.Sprintf("the document exceeds %d bytes after expanding aliases; split it, or use fewer aliases", MaxExpandedSize)
	case d.budget.file < 0:
		d.over = true // the file's problem, and said there
		return false
	default:
		return true
	}
	d.over = true
	d.problems = append(d.problems, located{d.position(n), message}) // listed whatever else is
	return false
}

// value reads a node into a Go value. key is the node's key, or the node itself in a list; at is its path.
func (d *decoder) value(key, n *yaml.Node, into reflect.Value, form field, at string, depth int) {
	if !d.spend(n, depth) {
		return
	}
	n = yamlnode.Resolve(n)
	if n.Kind == yaml.ScalarNode {
		d.fields[at] = d.position(n)
	} else {
		d.fields[at] = d.position(key)
	}
	if into.Kind() == reflect.Pointer {
		into.Set(reflect.New(into.Type().Elem()))
		into = into.Elem()
	}
	switch into.Addr().Interface().(type) { // A pointer spares the copy of the value.
	case *Duration, *IntOrPercent, *time.Time:
		d.scalar(n, into, form, at)
		return
	}
	switch into.Kind() {
	case reflect.Struct:
		d.structure(key, n, into, at, depth)
	case reflect.Slice:
		d.list(n, into, form, at, depth)
	case reflect.Map:
		d.mapping(n, into, form, at, depth)
	default:
		d.scalar(n, into, form, at)
	}
}

// structure reads a mapping with known fields.
func (d *decoder) structure(key, n *yaml.Node, into reflect.Value, at string, depth int) {
	if n.Kind != yaml.MappingNode {
		d.problem(d.position(n), "%s must be a mapping, not %s%s", orDocument(at), described(n), d.asWritten(into.Type(), n))
		delete(d.fields, at) // what isn't read has no fields that could agree or not
		return
	}
	entries, ok := d.entries(n, at, depth)
	if !ok {
		return
	}
	shape := d.layouts.of(into.Type())
	given := make([]bool, len(shape.fields))
	empty := make([]*yaml.Node, len(shape.fields))
	for _, e := range entries {
		i, known := shape.byName[e.name]
		if !known {
			if meant, ok := shape.byName[d.unknown(e, at, shape)]; ok {
				given[meant] = true // it is there under another name, and that was said
			}
			continue
		}
		if isNull(e.value) {
			if into.Type().Field(shape.fields[i].index).Tag.Get("null") == "refuse" {
				d.problem(d.position(e.key), "%s is empty; write {} to enable it with its defaults", join(at, e.name))
			}
			empty[i] = e.key
			continue // an empty value is as good as none
		}
		given[i] = true
		f := shape.fields[i]
		d.value(e.key, e.value, into.Field(f.index), f, join(at, e.name), depth+1)
	}
	for i, f := range shape.fields {
		if !f.required || given[i] || d.over {
			continue
		}
		switch name := join(at, f.name); {
		case optionalUntilApproved(name, into):
		case empty[i] != nil:
			d.problem(d.position(empty[i]), "%s is empty%s", name, d.wanted(into.Type().Field(f.index).Type, f))
		default:
			d.problem(d.position(key), "%s is missing%s", name, d.wanted(into.Type().Field(f.index).Type, f))
		}
	}
	d.refer(into, at)
}

// optionalUntilApproved reports whether a field is the UUID of an unapproved machine.
func optionalUntilApproved(field string, spec reflect.Value) bool {
	return field == "spec.uuid" && !spec.Interface().(MachineSpec).Approved
}

// unknown refuses a field that isn't known, and gives the name of the one that was meant; empty when that isn't clear.
func (d *decoder) unknown(e entry, at string, shape *layout) string {
	where := orDocument(at)
	name := shown(e.name)
	elsewhere := d.layouts.whereIs(d.root, e.name)
	if elsewhere == "" && userfile.MayBeValue(e.name, !isNull(e.value)) {
		d.problem(d.position(e.key), "%s has an unknown field%s%s", where, userfile.HiddenKeyAdvice, DidYouMean(e.name, shape.names))
		return Nearest(e.name, shape.names)
	}
	if hint := DidYouMean(e.name, shape.names); hint != "" {
		d.problem(d.position(e.key), "%s has no field %s%s", where, name, hint)
		return Nearest(e.name, shape.names)
	}
	if elsewhere != "" {
		d.problem(d.position(e.key), "%s has no field %s; it belongs in %s", where, name, parentPath(elsewhere))
		return ""
	}
	d.problem(d.position(e.key), "%s has no field %s; its fields are %s", where, name, plural.Join(shape.names, "and"))
	return ""
}

// refer remembers the file that a reference or patch names.
func (d *decoder) refer(into reflect.Value, at string) {
	name, patch := "", false
	switch v := into.Addr().Interface().(type) {
	case *FileRef:
		name = v.File
	case *SchematicRef:
		name, patch = v.File, true // like a patch, it is a YAML file without a kind
	case *ManifestRef:
		name, patch = v.File, true
	case *Patch:
		name, patch = v.File, true
	}
	if name == "" {
		return
	}
	where := d.at(join(at, "file"))
	to, err := resolveRef(d.file, name)
	if err != nil {
		d.problem(where, "%s: %s", join(at, "file"), err)
		return
	}
	d.refs = append(d.refs, reference{from: d.file, to: to, at: where, patch: patch})
}

func (d *decoder) list(n *yaml.Node, into reflect.Value, form field, at string, depth int) {
	if n.Kind != yaml.SequenceNode {
		hint := "enclose it in brackets"
		if n.Kind == yaml.MappingNode {
			hint = "start each item with a dash"
		}
		d.problem(d.position(n), "%s must be a list, not %s; %s", at, described(n), hint)
		return
	}
	items := reflect.MakeSlice(into.Type(), len(n.Content), len(n.Content))
	for i, item := range n.Content {
		here := at + "[" + strconv.Itoa(i) + "]"
		if isNull(item) {
			d.problem(d.position(item), "%s is empty; remove it", here)
			continue
		}
		d.value(item, item, items.Index(i), form, here, depth+1)
		if d.over {
			return
		}
	}
	into.Set(items)
}

// mapping reads a mapping with free keys: of strings, or of anything (an inline patch).
func (d *decoder) mapping(n *yaml.Node, into reflect.Value, form field, at string, depth int) {
	entries, ok := d.entries(n, at, depth)
	if !ok {
		return
	}
	if into.Type().Elem().Kind() == reflect.Interface {
		first := len(d.literals)
		into.Set(reflect.ValueOf(d.freeMapping(entries, at, depth)))
		for i := first; i < len(d.literals); i++ {
			d.literals[i].Field = at
		}
		return
	}
	texts := reflect.MakeMapWithSize(into.Type(), len(entries))
	for _, e := range entries {
		here := join(at, e.name)
		if form.keys != nil {
			if err := form.keys.test(e.name); err != nil {
				d.problem(d.position(e.key), "invalid key %s in %s; %s", shown(e.name), at, err)
				continue
			}
		}
		text, before := reflect.New(into.Type().Elem()).Elem(), len(d.problems)+d.dropped
		d.value(e.key, e.value, text, field{form: form.form}, here, depth+1)
		if len(d.problems)+d.dropped == before {
			texts.SetMapIndex(reflect.ValueOf(e.name), text)
		}
	}
	into.Set(texts)
}

// scalar reads a text, a number, a truth value or one of the types that are written as a text.
func (d *decoder) scalar(n *yaml.Node, into reflect.Value, form field, at string) {
	if n.Kind != yaml.ScalarNode {
		hint := ""
		if form.form != nil && form.form.want != "" {
			hint = "; it must be " + form.form.want
		}
		d.problem(d.position(n), "%s must be %s, not %s%s", at, kindOf(into), described(n), hint)
		return
	}
	if n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str" {
		d.problem(d.position(n), "%s", userfile.TagMessage(n, at))
		return
	}
	var err error
	switch into.Addr().Interface().(type) {
	case *time.Time:
		var read time.Time
		text := n.Value
		if !d.signed() {
			text = completeTime(text)
		}
		if read, err = parseTime(text); err == nil {
			into.Set(reflect.ValueOf(read))
		}
	case *Duration:
		var read Duration
		if read, err = parseDuration(n); err == nil {
			into.Set(reflect.ValueOf(read))
		}
	case *IntOrPercent:
		var read IntOrPercent
		if read, err = parseIntOrPercent(n); err == nil {
			into.Set(reflect.ValueOf(read))
		}
	default:
		d.plainScalar(n, into, form.form, at)
		return
	}
	if err != nil {
		d.problem(d.position(n), "%s is %s; %s", at, shown(n.Value), err)
	}
}

// signed reports whether the document is an operation, whose values must have their exact YAML
// type so that every reader agrees on what was signed.
func (d *decoder) signed() bool { return d.root == reflect.TypeFor[TalosOperation]() }

func (d *decoder) plainScalar(n *yaml.Node, into reflect.Value, form *format, at string) {
	quoted := n.ShortTag() == "!!str" && !d.signed()
	switch into.Kind() {
	case reflect.Bool:
		if n.ShortTag() != "!!bool" && !(quoted && (n.Value == "true" || n.Value == "false")) {
			d.problem(d.position(n), "%s must be true or false, not %s%s", at, described(n), meantTruth(n))
			return
		}
		into.SetBool(n.Value[0] == 't' || n.Value[0] == 'T')
	case reflect.Int:
		number, err := strconv.Atoi(n.Value)
		if n.ShortTag() != "!!int" && !quoted || err != nil || strconv.Itoa(number) != n.Value {
			hint := ""
			if n.ShortTag() == "!!str" && err == nil && d.signed() {
				hint = "; remove the quotes"
			}
			d.problem(d.position(n), "%s must be an integer, not %s%s", at, described(n), hint)
			return
		}
		if form != nil {
			if err := form.testNumber(number); err != nil {
				d.problem(d.position(n), "%s is %d; %s", at, number, err)
				return
			}
		}
		into.SetInt(int64(number))
	case reflect.String:
		d.text(n, into, form, at)
	default:
		panic(fmt.Sprintf("unsupported field type %s", into.Type()))
	}
}

func (d *decoder) text(n *yaml.Node, into reflect.Value, form *format, at string) {
	if tag := n.ShortTag(); tag != "!!str" && tag != "!!timestamp" && form != d.layouts.formats["contract"] {
		hint := "put it in quotes"
		if form != nil && form.test(n.Value) != nil {
			hint = "it must be " + form.want // quotes alone would not mend it
		}
		d.problem(d.position(n), "%s must be a string, not %s; %s", at, described(n), hint)
		return
	}
	value := n.Value
	if form != nil {
		if err := form.test(value); err != nil {
			d.problem(d.position(n), "%s is %s; %s", at, shown(value), err)
			return
		}
		if form.normal != nil {
			value = form.normal(value)
		}
		if form == d.layouts.formats["expression"] {
			d.texts[at] = d.lines.text(d.file, n)
		}
	}
	into.SetString(value)
}

// shown is a value as it may stand in a problem.
func shown(value string) string { return strconv.Quote(cut(value)) }

func cut(value string) string {
	return printable.Truncate(printable.Text(value), maxShown)
}

func isNull(n *yaml.Node) bool {
	n = yamlnode.Resolve(n)
	return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" && n.Style&yaml.TaggedStyle == 0
}
