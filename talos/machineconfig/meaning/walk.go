package meaning

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unicode"

	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
)

// path is the name of a setting, with the parts of it that come from the config.
type path struct {
	name string
	keys []string
}

// field appends the name of a Go method or field, spelled as in YAML.
func (p path) field(name string) path {
	if spelled, differs := yamlNames[name]; differs {
		return path{p.name + "." + spelled, p.keys}
	}
	upper := strings.IndexFunc(name, unicode.IsLower)
	switch {
	case upper < 0:
		upper = len(name)
	case upper > 1:
		upper-- // The last capital of DNSDomain starts the next word.
	}
	return path{p.name + "." + strings.ToLower(name[:upper]) + name[upper:], p.keys}
}

func (p path) key(separator, key string) path {
	return path{p.name + separator + key, append(slices.Clip(p.keys), key)}
}

// yamlNames are the accessors that are named differently from their field.
var yamlNames = map[string]string{
	"PodCIDRs": "podSubnets", "ServiceCIDRs": "serviceSubnets", "ExtraConfig": "config",
	"ClusterEndpoint": "endpoint", "PCRs": "pcrs",
}

// add records v and everything that its accessors return. If explicit is set, the config spells the
// value out, so that a zero differs from an unset value.
func (s Settings) add(p path, v reflect.Value, explicit bool) {
	if isNil(v) {
		return
	}
	if v.Kind() == reflect.Interface && v.NumMethod() > 0 {
		s.addAccessors(p, v)
		return
	}
	if strings.HasPrefix(v.Type().Name(), "Optional[") {
		if result := v.MethodByName("Get").Call(nil); result[1].Bool() {
			s.add(p, result[0], true)
		}
		return
	}
	if text, is := scalar(v); is {
		s[p.name] = value{text, !explicit && (text == "" || v.IsZero()), p.keys}
		return
	}
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		s.add(p, v.Elem(), true)
	case reflect.Map:
		separator := "."
		if v.Type().Elem().NumMethod() > 0 && v.Type().Elem().Kind() == reflect.Interface {
			separator = "/" // The values are documents, and the keys their names.
		}
		for key, item := range v.Seq2() {
			s.add(p.key(separator, fmt.Sprint(key)), item, true)
		}
		if explicit && v.Len() == 0 {
			s[p.name] = value{"{}", false, p.keys}
		}
	case reflect.Struct:
		for field, item := range v.Fields() {
			if field.IsExported() {
				s.add(p.field(field.Name), item, false)
			}
		}
	case reflect.Slice, reflect.Array:
		s.addList(p, v)
	}
}

// addAccessors records the result of each method of one of the machinery's interfaces.
func (s Settings) addAccessors(p path, v reflect.Value) {
	if enabled, is := v.Interface().(interface{ Enabled() bool }); is && !enabled.Enabled() {
		s[p.name+".enabled"] = value{"false", true, p.keys}
		return
	}
	for method, call := range v.Methods() {
		at := p.field(method.Name)
		if call.Type().NumIn() == 0 && call.Type().NumOut() > 0 && !slices.Contains(readElsewhere, at.name) {
			if method.Name == "String" {
				at = p // This marks an encryption key that has no other setting.
			}
			s.add(at, call.Call(nil)[0], false)
		}
	}
}

func (s Settings) addList(p path, v reflect.Value) {
	var texts []string
	for n, item := range v.Seq2() {
		if text, is := scalar(item); is {
			texts = append(texts, text)
			continue
		}
		if isNil(item) {
			continue
		}
		at := path{fmt.Sprintf("%s[%d]", p.name, n.Int()), p.keys}
		switch item := item.Interface().(type) {
		case interface{ Slot() int }:
			at = path{p.name + "/" + strconv.Itoa(item.Slot()), p.keys}
		case interface{ URL() string }: // The old form has no names for manifests and discovery services.
			at = p.key("/", item.URL())
			defer delete(s, at.name+".name")
		case coreconfig.DiscoveryServiceConfig:
			defer delete(s, at.name+".name")
		case interface{ IP() string }:
			at = p.key("/", item.IP())
		case interface{ Name() string }:
			at = p.key("/", item.Name())
		}
		s.add(at, item, true)
	}
	switch {
	case len(texts) == 1:
		s[p.name] = value{texts[0], false, p.keys}
	case len(texts) > 1:
		s[p.name] = value{"[" + strings.Join(texts, ", ") + "]", false, p.keys}
	}
}

// scalar returns the text of a value that has no parts.
func scalar(v reflect.Value) (string, bool) {
	if isNil(v) || v.Kind() == reflect.Interface && v.NumMethod() > 0 {
		return "", false
	}
	switch typed := v.Interface().(type) {
	case []byte:
		return string(typed), true
	case fmt.Stringer:
		return typed.String(), true
	}
	switch v.Kind() {
	case reflect.Interface:
		return scalar(v.Elem())
	case reflect.Pointer, reflect.Map, reflect.Struct, reflect.Slice, reflect.Array:
		return "", false
	}
	return fmt.Sprint(v.Interface()), true
}

func isNil(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Interface:
		return v.IsNil() || v.Elem().Kind() == reflect.Pointer && v.Elem().IsNil()
	case reflect.Pointer, reflect.Map:
		return v.IsNil()
	}
	return !v.IsValid()
}
