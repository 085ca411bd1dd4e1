package clusterstate

import (
	"reflect"
	"sync"
)

// Clone returns a copy that shares nothing mutable with s.
func (s *State) Clone() *State {
	copied := *s
	unshareState(reflect.ValueOf(&copied).Elem())
	return &copied
}

// unsharer replaces every pointer, slice and map in a value with a copy.
type unsharer func(reflect.Value)

// unshareState is built once, because every decision copies the state.
var unshareState = unsharerOf(reflect.TypeFor[State]())

// unsharerOf returns nil for a type whose assignment leaves no memory shared.
func unsharerOf(t reflect.Type) unsharer {
	switch t.Kind() {
	case reflect.Struct:
		return structUnsharer(t)
	case reflect.Pointer:
		return referenceUnsharer(t, copyPointer)
	case reflect.Slice:
		return referenceUnsharer(t, copySlice)
	case reflect.Map:
		return referenceUnsharer(t, copyMap)
	}
	return nil
}

// structUnsharer skips unexported fields: the types that have them never change what they point to.
func structUnsharer(t reflect.Type) unsharer {
	var indexes []int
	var unsharers []unsharer
	for i := range t.NumField() {
		if !t.Field(i).IsExported() {
			continue
		}
		if unshare := unsharerOf(t.Field(i).Type); unshare != nil {
			indexes = append(indexes, i)
			unsharers = append(unsharers, unshare)
		}
	}
	if len(indexes) == 0 {
		return nil
	}
	return func(v reflect.Value) {
		for n, i := range indexes {
			unsharers[n](v.Field(i))
		}
	}
}

// referenceUnsharer looks at the type's element only when a value has one, so a type may refer to itself.
func referenceUnsharer(t reflect.Type, copyOf func(v reflect.Value, unshare unsharer) reflect.Value) unsharer {
	element := sync.OnceValue(func() unsharer { return unsharerOf(t.Elem()) })
	return func(v reflect.Value) {
		if !v.IsNil() {
			v.Set(copyOf(v, element()))
		}
	}
}

func copyPointer(v reflect.Value, unshare unsharer) reflect.Value {
	copied := reflect.New(v.Type().Elem())
	copied.Elem().Set(v.Elem())
	if unshare != nil {
		unshare(copied.Elem())
	}
	return copied
}

func copySlice(v reflect.Value, unshare unsharer) reflect.Value {
	copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
	reflect.Copy(copied, v)
	if unshare != nil {
		for i := range copied.Len() {
			unshare(copied.Index(i))
		}
	}
	return copied
}

func copyMap(v reflect.Value, unshare unsharer) reflect.Value {
	copied := reflect.MakeMapWithSize(v.Type(), v.Len())
	key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	for entry := v.MapRange(); entry.Next(); {
		key.SetIterKey(entry)
		value.SetIterValue(entry)
		if unshare != nil {
			unshare(value)
		}
		copied.SetMapIndex(key, value)
	}
	return copied
}
