package fleetdiff

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
)

// place is where a value is in a document.
type place struct {
	path string
	// keys are the user-defined keys on the path.
	keys         []string
	configSource bool
}

func (p place) field(name string) place {
	p.path = strings.TrimPrefix(p.path+"."+name, ".")
	return p
}

func (p place) key(name string) place {
	p = p.field(name)
	p.keys = append(slices.Clip(p.keys), name)
	return p
}

func (p place) item(label any) place {
	p.path = fmt.Sprintf("%s[%v]", p.path, label)
	return p
}

// configSources are the types whose effect the comparison of machine configs shows.
var configSources = []reflect.Type{
	reflect.TypeFor[schema.PatchesSpec](), reflect.TypeFor[[]schema.Patch](), reflect.TypeFor[*schema.SchematicRef](),
}

// writtenField is a field of a struct that is written in YAML.
type writtenField struct {
	index                int
	name                 string
	configSource, isPath bool
}

// fieldsByType caches writtenFields, because every document is searched for references.
var fieldsByType sync.Map

func writtenFields(t reflect.Type) (fields []writtenField) {
	if known, ok := fieldsByType.Load(t); ok {
		return known.([]writtenField)
	}
	for n := range t.NumField() {
		field := t.Field(n)
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "-" && field.IsExported() {
			fields = append(fields, writtenField{index: n, name: cmp.Or(name, field.Name),
				configSource: slices.Contains(configSources, field.Type), isPath: field.Tag.Get("is") == "path"})
		}
	}
	fieldsByType.Store(t, fields)
	return fields
}

// compareFields returns the differences between two documents of one kind.
func compareFields(was, is reflect.Value) []Edit {
	var w walker
	w.compare(place{}, was, is)
	return w.edits
}

// walker collects differences. The zero reflect.Value stands for a value that is not set.
type walker struct{ edits []Edit }

func (w *walker) add(at place, was, is reflect.Value, text string) {
	w.edits = append(w.edits, Edit{Field: at.path, Action: actionOf(was.IsValid(), is.IsValid()), Text: at.path + text, ConfigSource: at.configSource})
}

func actionOf(existed, exists bool) Action {
	switch {
	case !existed:
		return Added
	case !exists:
		return Removed
	}
	return Changed
}

// phrases describe an action without values.
var phrases = map[Action]string{Added: " is added", Changed: " changes", Removed: " is removed"}

func (w *walker) addWithoutValues(at place, was, is reflect.Value) {
	w.add(at, was, is, phrases[actionOf(was.IsValid(), is.IsValid())])
}

func (w *walker) compare(at place, was, is reflect.Value) {
	was, is = indirect(was), indirect(is)
	if equal(was, is) {
		return
	}
	either := is
	if !is.IsValid() {
		either = was
	}
	switch {
	case isPatchValue(at) && either.Kind() != reflect.Map:
		w.addWithoutValues(at, was, is)
	case isScalar(was) && isScalar(is):
		w.compareScalars(at, was, is)
	case was.IsValid() && was.Type() != either.Type(), holdsDocuments(at, either):
		w.addWithoutValues(at, was, is)
	case either.Kind() == reflect.Slice:
		w.compareLists(at, was, is)
	default:
		w.compareMappings(at, was, is, either.Type())
	}
}

// isPatchValue reports whether a place is in spec.values. A patch may put such a value into a secret
// setting, so only the changed settings show its effect.
func isPatchValue(at place) bool { return strings.HasPrefix(at.path, "spec.values.") }

// holdsDocuments reports whether a value is an inline patch or a test's objects. Any of their values
// may be a secret.
func holdsDocuments(at place, v reflect.Value) bool {
	return at.configSource && v.Kind() == reflect.Map || v.Type() == reflect.TypeFor[[]map[string]any]()
}

func (w *walker) compareScalars(at place, was, is reflect.Value) {
	before, showsBefore := show(at, was)
	after, showsAfter := show(at, is)
	switch {
	case !showsBefore || !showsAfter || before == after:
		w.addWithoutValues(at, was, is)
	case !was.IsValid():
		w.add(at, was, is, ": "+after)
	case !is.IsValid():
		w.add(at, was, is, fmt.Sprintf(" is removed (was %s)", before))
	default:
		w.add(at, was, is, fmt.Sprintf(": %s (was %s)", after, before))
	}
}

// compareMappings compares two structs or maps.
func (w *walker) compareMappings(at place, was, is reflect.Value, t reflect.Type) {
	count := len(w.edits)
	if t.Kind() == reflect.Struct {
		for _, field := range writtenFields(t) {
			inner := at.field(field.name)
			inner.configSource = inner.configSource || field.configSource
			w.compare(inner, fieldOf(was, field.index), fieldOf(is, field.index))
		}
	} else {
		before, after := entries(was), entries(is)
		both := maps.Clone(before)
		maps.Copy(both, after)
		for _, key := range slices.Sorted(maps.Keys(both)) {
			w.compare(at.key(key), before[key], after[key])
		}
	}
	// An empty mapping can have a meaning, as in "longhorn: {}".
	if len(w.edits) == count && was.IsValid() != is.IsValid() {
		w.addWithoutValues(at, was, is)
	}
}

func (w *walker) compareLists(at place, was, is reflect.Value) {
	before, after := items(was), items(is)
	gone, fresh := unpaired(before, after), unpaired(after, before)
	isComposite := func(v reflect.Value) bool { return !isScalar(v) }
	switch {
	case len(gone)+len(fresh) > 0 && slices.ContainsFunc(slices.Concat(before, after), isComposite):
		w.compareItems(at, gone, fresh)
	case len(gone)+len(fresh) > 0:
		w.compareScalarItems(at, was, is, gone, fresh)
	case len(before) > 0:
		w.add(at, was, is, " is reordered")
	default:
		w.addWithoutValues(at, was, is)
	}
}

// maxItems bounds the items that are named for one list.
const maxItems = 25

func (w *walker) compareScalarItems(at place, was, is reflect.Value, gone, fresh []item) {
	var parts []string
	describe := func(verb string, changed []item) {
		texts := xslices.Map(changed, func(i item) string {
			text, _ := show(at, i.value)
			return text
		})
		if len(texts) > 0 {
			parts = append(parts, verb+" "+plural.List(texts, maxItems))
		}
	}
	describe("adds", fresh)
	describe("removes", gone)
	w.add(at, was, is, ": "+strings.Join(parts, "; "))
}

// compareItems pairs the items that differ by name or, if they have none, in order.
func (w *walker) compareItems(at place, gone, fresh []item) {
	for _, is := range fresh {
		var was reflect.Value
		if n := slices.IndexFunc(gone, func(i item) bool { return i.name() == is.name() }); n >= 0 {
			was = gone[n].value
			gone = slices.Delete(gone, n, n+1)
		}
		w.compare(at.item(is.label()), was, is.value)
	}
	for _, was := range gone {
		w.addWithoutValues(at.item(was.label()), was.value, reflect.Value{})
	}
}

// item is an element of a list.
type item struct {
	index int
	value reflect.Value
}

func (i item) name() string {
	if i.value.Kind() != reflect.Struct || !i.value.FieldByName("Name").IsValid() {
		return ""
	}
	return i.value.FieldByName("Name").String()
}

func (i item) label() string { return cmp.Or(i.name(), fmt.Sprint(i.index)) }

// unpaired returns the values that have no equal among the others. Each of those counts once.
func unpaired(values, others []reflect.Value) (left []item) {
	others = slices.Clone(others)
	for index, value := range values {
		if n := slices.IndexFunc(others, func(other reflect.Value) bool { return equal(value, other) }); n >= 0 {
			others = slices.Delete(others, n, n+1)
		} else {
			left = append(left, item{index, value})
		}
	}
	return left
}
