package clusterstate

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
)

// setAll sets every string and number that v can hold to n, in place where memory is already allocated.
func setAll(t *testing.T, v reflect.Value, n int) {
	switch v.Kind() {
	case reflect.Struct:
		switch v.Interface().(type) {
		case diag.Message, Readiness, Conditions:
			return // Like a string, it shares only memory that never changes.
		}
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(time.Unix(int64(n), 0).UTC()))
			return
		}
		for i := range v.NumField() {
			setAll(t, v.Field(i), n)
		}
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		setAll(t, v.Elem(), n)
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		setAll(t, v.Index(0), n)
	case reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		key, value := reflect.Zero(v.Type().Key()), reflect.New(v.Type().Elem()).Elem()
		if old := v.MapIndex(key); old.IsValid() {
			value.Set(old)
		}
		setAll(t, value, n)
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString(string(rune('a' + n)))
	case reflect.Bool:
		v.SetBool(n%2 == 1)
	case reflect.Uint8:
		v.SetUint(uint64('0' + n)) // A json.RawMessage must stay valid.
	default:
		require.True(t, v.CanInt() || v.CanUint() || v.CanFloat(), "unshare does not copy a %s", v.Type())
		v.Set(reflect.ValueOf(n).Convert(v.Type()))
	}
}

func TestClone_SharesNothing(t *testing.T) {
	var original, want State
	setAll(t, reflect.ValueOf(&original), 1)
	setAll(t, reflect.ValueOf(&want), 1)

	clone := original.Clone()
	require.Equal(t, &want, clone)
	setAll(t, reflect.ValueOf(clone), 2)
	require.Equal(t, want, original, "a change of the clone has reached the original")
}

func TestClone_ConditionsChangeSeparately(t *testing.T) {
	list := []Condition{{Type: "A", Message: diag.New("a")}, {Type: "B"}}
	for name, change := range map[string]func(*Conditions){
		"add":     func(cs *Conditions) { cs.Set(Condition{Type: "C"}) },
		"replace": func(cs *Conditions) { cs.Set(Condition{Type: "A", Status: true}) },
		"drop":    func(cs *Conditions) { cs.Drop("A") },
		"rewrite": func(cs *Conditions) { cs.rewriteMessages(func(diag.Message) diag.Message { return diag.New("b") }) },
	} {
		original := &State{Machines: map[string]*MachineState{"m": {Conditions: NewConditions(list)}}}
		clone := original.Clone()
		change(&clone.Machines["m"].Conditions)
		require.NotEqual(t, list, clone.Machines["m"].Conditions.list, name)
		require.Equal(t, list, original.Machines["m"].Conditions.list, name)
	}
}
