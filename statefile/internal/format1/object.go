package format1

import (
	"maps"
	"slices"
	"strings"
)

// object is a decoded JSON object. A nil object stands for one that is absent, and ignores changes.
// A field that is absent reads as its zero value, as it does when Go decodes a struct.
type object map[string]any

func asObject(value any) object {
	if o, is := value.(object); is {
		return o
	}
	o, _ := value.(map[string]any)
	return o
}

func (o object) child(key string) object { return asObject(o[key]) }

func (o object) text(key string) string {
	text, _ := o[key].(string)
	return text
}

func (o object) flag(key string) bool { return o[key] == true }

func (o object) list(key string) []any {
	list, _ := o[key].([]any)
	return list
}

// children returns the objects in a list, or the values of a map in the order of their keys.
func (o object) children(key string) (children []object) {
	values, byName := slices.Clone(o.list(key)), o.child(key)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		values = append(values, byName[name])
	}
	for _, value := range values {
		if child := asObject(value); child != nil {
			children = append(children, child)
		}
	}
	return children
}

// set stores a value. It removes the field instead if the value is empty, because format 2 omits those.
func (o object) set(key string, value any) {
	if o == nil {
		return
	}
	o[key] = value
	if isEmpty(value) {
		delete(o, key)
	}
}

func isEmpty(value any) bool {
	switch value := value.(type) {
	case object:
		return value == nil
	case []any:
		return len(value) == 0
	case string:
		return value == ""
	case bool:
		return !value
	}
	return value == nil
}

// take removes a field and returns its value.
func (o object) take(key string) any {
	value := o[key]
	delete(o, key)
	return value
}

// takeText is take for a string.
func (o object) takeText(key string) string {
	defer delete(o, key)
	return o.text(key)
}

func (o object) rename(from, to string) { o.set(to, o.take(from)) }

func (o object) drop(keys ...string) {
	for _, key := range keys {
		delete(o, key)
	}
}

// split returns the elements of a list that format 1 has joined in one string.
func split(text, separator string) (list []any) {
	for element := range strings.SplitSeq(text, separator) {
		if element != "" {
			list = append(list, element)
		}
	}
	return list
}

// toList replaces such a string with its list.
func (o object) toList(key, separator string) { o.set(key, split(o.text(key), separator)) }
