package clusterstate

import (
	"reflect"

	"ichor.maesh.dev/problem/diag"
)

// RewriteMessages replaces each message that is not empty. It finds them by their type, so a new field needs no change here.
// Text from a node, a server or Git must therefore be stored as a diag.Message, or it escapes redaction.
func (s *State) RewriteMessages(rewrite func(diag.Message) diag.Message) {
	rewriteState(reflect.ValueOf(s).Elem(), rewrite)
}

// rewriter replaces the messages in an addressable value.
type rewriter func(reflect.Value, func(diag.Message) diag.Message)

// rewriteState is built once, because every write of the state is redacted.
var rewriteState = rewriterOf(reflect.TypeFor[State]())

// rewriterOf returns nil for a type that has no message.
func rewriterOf(t reflect.Type) rewriter {
	if t == reflect.TypeFor[diag.Message]() {
		return rewriteMessage
	}
	if reflect.PointerTo(t).Implements(reflect.TypeFor[sealed]()) {
		return rewriteSealed
	}
	switch t.Kind() {
	case reflect.Struct:
		return structRewriter(t)
	case reflect.Pointer, reflect.Slice, reflect.Map:
		if element := rewriterOf(t.Elem()); element != nil {
			return element.forElements
		}
	}
	return nil
}

func rewriteMessage(v reflect.Value, rewrite func(diag.Message) diag.Message) {
	if m, _ := reflect.TypeAssert[*diag.Message](v.Addr()); *m != diag.None {
		*m = rewrite(*m)
	}
}

// sealed is a type that keeps its messages in unexported fields.
type sealed interface {
	rewriteMessages(func(diag.Message) diag.Message)
}

func rewriteSealed(v reflect.Value, rewrite func(diag.Message) diag.Message) {
	holder, _ := reflect.TypeAssert[sealed](v.Addr())
	holder.rewriteMessages(rewrite)
}

func structRewriter(t reflect.Type) rewriter {
	fields := map[int]rewriter{}
	for n := range t.NumField() {
		if !t.Field(n).IsExported() {
			continue
		}
		if field := rewriterOf(t.Field(n).Type); field != nil {
			fields[n] = field
		}
	}
	if len(fields) == 0 {
		return nil
	}
	return func(v reflect.Value, rewrite func(diag.Message) diag.Message) {
		for n, field := range fields {
			field(v.Field(n), rewrite)
		}
	}
}

// forElements applies the rewriter to what a pointer, a slice or a map holds.
func (element rewriter) forElements(v reflect.Value, rewrite func(diag.Message) diag.Message) {
	switch {
	case v.IsNil():
	case v.Kind() == reflect.Pointer:
		element(v.Elem(), rewrite)
	case v.Kind() == reflect.Slice:
		for n := range v.Len() {
			element(v.Index(n), rewrite)
		}
	default:
		value := reflect.New(v.Type().Elem()).Elem()
		for entry := v.MapRange(); entry.Next(); {
			value.SetIterValue(entry)
			element(value, rewrite)
			if value.Kind() != reflect.Pointer { // Readers may share the map, and a pointer stays the same.
				v.SetMapIndex(entry.Key(), value)
			}
		}
	}
}
