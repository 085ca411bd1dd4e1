package fleetdiff

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/schema"
)

// maxValue is the length of the longest value that is shown. A value is never cut, because the
// scrubber would not recognize the start of a secret.
const maxValue = 160

// show returns the text of a scalar, and false with a placeholder if it must not be shown.
func show(at place, v reflect.Value) (string, bool) {
	if !v.IsValid() {
		return "unset", true
	}
	text := textOf(v)
	if len(at.keys) > 0 && !isPublic(at.keys, text) {
		return scrub.Hidden, false
	}
	if text = strings.TrimSpace(text); len(text) > maxValue || strings.Contains(text, "\n") {
		return "(a long value)", false
	}
	return cmp.Or(text, `""`), true
}

func textOf(v reflect.Value) string {
	switch value := v.Interface().(type) {
	case time.Time:
		return value.Format(time.RFC3339)
	case schema.Duration:
		return duration.Format(time.Duration(value))
	default:
		return fmt.Sprint(value)
	}
}

// isPublic reports whether a value under user-defined keys looks like no credential. Validation
// refuses a secret in a plain file, but the plan of that change is still posted.
func isPublic(keys []string, value string) bool {
	if slices.ContainsFunc(keys, sealed.SuggestsSecret) {
		return false
	}
	setting, err := json.Marshal(map[string]string{keys[len(keys)-1]: value})
	return len(value) < scrub.MinLength || err == nil && slices.Contains(sealed.PublicScalars(setting), value)
}

// isScalar is also true for a value that is not set.
func isScalar(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Map, reflect.Slice:
		return false
	case reflect.Struct:
		return v.Type() == reflect.TypeFor[time.Time]()
	default:
		return true
	}
}

func equal(a, b reflect.Value) bool {
	if !a.IsValid() || !b.IsValid() {
		return a.IsValid() == b.IsValid()
	}
	if at, isTime := a.Interface().(time.Time); isTime {
		other, _ := b.Interface().(time.Time)
		return at.Equal(other)
	}
	return reflect.DeepEqual(a.Interface(), b.Interface())
}

// null stands for an explicit null, which differs from a missing key.
var null = reflect.ValueOf("null")

func indirect(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Interface && v.IsNil() {
		return null
	}
	for v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	return v
}

// fieldOf returns a struct's field, if both are set.
func fieldOf(v reflect.Value, n int) reflect.Value {
	if !v.IsValid() {
		return v
	}
	field := v.Field(n)
	isCollection := field.Kind() == reflect.Map || field.Kind() == reflect.Slice
	if field.IsZero() || isCollection && field.Len() == 0 {
		return reflect.Value{}
	}
	return field
}

func entries(v reflect.Value) map[string]reflect.Value {
	found := map[string]reflect.Value{}
	if v.IsValid() {
		for key, value := range v.Seq2() {
			found[key.String()] = value
		}
	}
	return found
}

func items(v reflect.Value) (found []reflect.Value) {
	if v.IsValid() {
		for _, value := range v.Seq2() {
			found = append(found, indirect(value))
		}
	}
	return found
}
