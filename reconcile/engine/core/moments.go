package core

import (
	"reflect"
	"sync"
	"time"

	"ichor.maesh.dev/statefile/clusterstate"
)

// moment is a timestamp in the state, in Unix milliseconds.
type moment int64

func momentOf(at time.Time) moment { return moment(at.UnixMilli()) }

// momentCounts has the number of fields that hold each moment.
type momentCounts map[moment]int

// momentsIn finds every timestamp by its type, so that a new field can start a wait without being listed.
func momentsIn(s *clusterstate.State) momentCounts {
	counts := momentCounts{}
	counts.add(reflect.ValueOf(s))
	return counts
}

var timeType = reflect.TypeFor[time.Time]()

func (c momentCounts) add(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		c.add(v.Elem())
	case reflect.Slice:
		for n := range v.Len() {
			c.add(v.Index(n))
		}
	case reflect.Map:
		for entry := v.MapRange(); entry.Next(); {
			c.add(entry.Value())
		}
	case reflect.Struct:
		c.addStruct(v)
	}
}

func (c momentCounts) addStruct(v reflect.Value) {
	if v.Type() == timeType {
		at, _ := reflect.TypeAssert[time.Time](v)
		if !at.IsZero() {
			c[momentOf(at)]++
		}
		return
	}
	for _, n := range timeFields(v.Type()) {
		c.add(v.Field(n))
	}
}

// knownTimeFields caches timeFields, because every pass searches the whole state.
var knownTimeFields sync.Map

// timeFields returns the fields of a struct that can contain a timestamp.
func timeFields(t reflect.Type) (fields []int) {
	if known, found := knownTimeFields.Load(t); found {
		fields, _ = known.([]int)
		return fields
	}
	for n := range t.NumField() {
		if field := t.Field(n); field.IsExported() && containsTime(field.Type) {
			fields = append(fields, n)
		}
	}
	knownTimeFields.Store(t, fields)
	return fields
}

func containsTime(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return containsTime(t.Elem())
	case reflect.Struct:
		return t == timeType || len(timeFields(t)) > 0
	}
	return false
}
