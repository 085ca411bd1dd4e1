package yamlnode

import (
	"reflect"
	"strings"
	"sync"
)

// fieldsByType caches FieldTypes, which is called for every key of a config.
var fieldsByType sync.Map

// FieldTypes returns the types of a struct's fields by their names in YAML, or nil if the struct takes
// any name. The caller must not modify the result.
func FieldTypes(t reflect.Type) map[string]reflect.Type {
	fields, known := fieldsByType.Load(t)
	if !known {
		fields = findFieldTypes(t)
		fieldsByType.Store(t, fields)
	}
	return fields.(map[string]reflect.Type)
}

func findFieldTypes(t reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch {
		case strings.Contains(options, "inline") && field.Type.Kind() == reflect.Map:
			return nil
		case name != "" && name != "-":
			fields[name] = field.Type
		}
	}
	return fields
}
