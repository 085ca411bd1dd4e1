package statefile

import (
	"encoding/json"
	"reflect"
	"sync"
)

// stateCopier returns a function that makes independent copies of an encoded state. An agent asks
// for many copies of each generation, so the content is decoded at most once.
func stateCopier(content []byte) func() (*State, error) {
	decode := sync.OnceValues(func() (*State, error) {
		var state State
		return &state, json.Unmarshal(content, &state)
	})
	return func() (*State, error) {
		state, err := decode()
		if err != nil {
			return nil, err
		}
		unshare(reflect.ValueOf(&state).Elem())
		return state, nil
	}
}

// unshare replaces every pointer, slice and map in a decoded value with a copy. It leaves
// unexported fields alone: only time.Time and diag.Message have them, and both are immutable.
func unshare(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanSet() {
				unshare(field)
			}
		}
	case reflect.Pointer:
		if !v.IsNil() {
			copied := reflect.New(v.Type().Elem())
			copied.Elem().Set(v.Elem())
			unshare(copied.Elem())
			v.Set(copied)
		}
	case reflect.Slice:
		if !v.IsNil() {
			copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
			reflect.Copy(copied, v)
			for i := range copied.Len() {
				unshare(copied.Index(i))
			}
			v.Set(copied)
		}
	case reflect.Map:
		if !v.IsNil() {
			copied := reflect.MakeMapWithSize(v.Type(), v.Len())
			value := reflect.New(v.Type().Elem()).Elem()
			for entry := v.MapRange(); entry.Next(); {
				value.SetIterValue(entry)
				unshare(value)
				copied.SetMapIndex(entry.Key(), value)
			}
			v.Set(copied)
		}
	}
}
