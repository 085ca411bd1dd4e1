package talosrelease

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/xslices"
)

// Field is a field that is newer than its document's kind.
type Field struct {
	Kind string
	Path []string
	// Value, if set, names the values that are newer. The field itself is not.
	Value   string
	matches func(reflect.Value) bool
	// since has the first version of each release that added it, from the oldest.
	since []string
}

var newerFields = func() map[string][]*Field {
	index := map[string][]*Field{}
	for _, r := range releases {
		for version, names := range r.fields {
			for _, name := range names {
				kind, dotted, _ := strings.Cut(name, " ")
				path := strings.Split(dotted, ".")
				n := slices.IndexFunc(index[kind], func(f *Field) bool { return slices.Equal(f.Path, path) })
				if n < 0 {
					n, index[kind] = len(index[kind]), append(index[kind], &Field{Kind: kind, Path: path})
				}
				index[kind][n].since = append(index[kind][n].since, version)
			}
		}
	}
	for _, fields := range index {
		slices.SortFunc(fields, func(a, b *Field) int { return slices.Compare(a.Path, b.Path) })
	}
	return index
}()

// NewerFields returns the fields that a document sets and that some supported version lacks.
func NewerFields(document config.Document) []*Field {
	return xslices.Filter(newerFields[document.Kind()], func(f *Field) bool {
		return isSet(reflect.ValueOf(document), f.Path)
	})
}

// Release returns the oldest release that has the field.
func (f *Field) Release() string { return semver.MajorMinor(f.since[0]) }

// Needs returns the next version that has the field, or "" if the given one has it.
func (f *Field) Needs(version string) string {
	version, _, _ = strings.Cut(version, "-") // A prerelease counts as its release.
	for _, since := range f.since {
		switch {
		case !AtLeast(since, semver.MajorMinor(version)):
		case semver.Compare(version, since) >= 0:
			return ""
		case semver.MajorMinor(since) == semver.MajorMinor(version) || since == f.since[0]:
			return since
		}
	}
	return ""
}

// isSet follows YAML names through structs and lists. It encodes nothing, because the agent asks in every pass.
func isSet(v reflect.Value, path []string) bool {
	if !v.IsValid() || v.IsZero() || len(path) == 0 {
		return v.IsValid() && !v.IsZero() && (v.Kind() != reflect.Slice || v.Len() > 0)
	}
	switch v.Kind() {
	case reflect.Pointer:
		return isSet(v.Elem(), path)
	case reflect.Slice:
		for n := range v.Len() {
			if isSet(v.Index(n), path) {
				return true
			}
		}
	case reflect.Struct:
		if field, found := fieldNamed(v.Type(), path[0]); found {
			return isSet(v.FieldByIndex(field.Index), path[1:])
		}
	default:
	}
	return false
}

// fieldsByType caches the fields of each struct type by their YAML names.
var fieldsByType sync.Map

func fieldNamed(t reflect.Type, name string) (reflect.StructField, bool) {
	cached, _ := fieldsByType.Load(t)
	fields, known := cached.(map[string]reflect.StructField)
	if !known {
		fields = map[string]reflect.StructField{}
		for _, field := range reflect.VisibleFields(t) { // These include the fields of an inlined struct.
			tagged, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
			fields[tagged] = field
		}
		fieldsByType.Store(t, fields)
	}
	field, found := fields[name]
	return field, found
}
