package clusterstate

import (
	"reflect"
	"sync"
)

// Clone returns a copy that shares nothing mutable with s.
func (s *State) Clone() *State {
	copied := *s
	unshare(reflect.ValueOf(&copied).Elem())
	return &copied
}

// unshare replaces every pointer, slice and map in a value with a copy.
func unshare(v reflect.Value) {
	if v.Kind() == reflect.Struct {
		for _, i := range referringFields(v.Type()) {
			unshare(v.Field(i))
		}
		return
	}
	if !refers(v.Type()) || v.IsNil() {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		copied := reflect.New(v.Type().Elem())
		copied.Elem().Set(v.Elem())
		unshare(copied.Elem())
		v.Set(copied)
	case reflect.Slice:
		copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(copied, v)
		if refers(v.Type().Elem()) {
			for i := range copied.Len() {
				unshare(copied.Index(i))
			}
		}
		v.Set(copied)
	case reflect.Map:
		copied := reflect.MakeMapWithSize(v.Type(), v.Len())
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		for entry := v.MapRange(); entry.Next(); {
			key.SetIterKey(entry)
			value.SetIterValue(entry)
			unshare(value)
			copied.SetMapIndex(key, value)
		}
		v.Set(copied)
	}
}

// refers reports whether an assignment of the type leaves memory shared.
func refers(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return true
	case reflect.Struct:
		return len(referringFields(t)) > 0
	}
	return false
}

// fieldsByType caches referringFields, because every decision copies the state.
var fieldsByType sync.Map

// referringFields returns the indexes of the fields that need a copy. It skips unexported fields:
// only time.Time and diag.Message have them, and both are immutable.
func referringFields(t reflect.Type) (indexes []int) {
	if known, ok := fieldsByType.Load(t); ok {
		return known.([]int)
	}
	for i := range t.NumField() {
		if field := t.Field(i); field.IsExported() && refers(field.Type) {
			indexes = append(indexes, i)
		}
	}
	fieldsByType.Store(t, indexes)
	return indexes
}
