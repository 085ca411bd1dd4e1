// Package markers makes patches that put a marker into each string field of Talos's config
// documents, so that tests can search outputs for it.
package markers

import (
	"encoding/base64"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cluster"
	"github.com/siderolabs/talos/pkg/machinery/config/types/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/cri"
	"github.com/siderolabs/talos/pkg/machinery/config/types/hardware"
	"github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime/extensions"
	"github.com/siderolabs/talos/pkg/machinery/config/types/security"
	"github.com/siderolabs/talos/pkg/machinery/config/types/siderolink"
	"github.com/siderolabs/talos/pkg/machinery/config/types/storage"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v4"
)

const (
	// item stands for a list's item in a path.
	item = "[]"
	// anyKey is the key that patches use in a map.
	anyKey = "key"
)

// Field is a field of a config document that can hold text.
type Field struct {
	// Kind is empty for the v1alpha1 document.
	Kind string
	path []string
	// example is Talos's own example of the document, which has its required fields.
	example any
}

func (f Field) String() string {
	return strings.TrimPrefix(strings.ReplaceAll(f.Kind+"."+strings.Join(f.path, "."), "."+item, item), ".")
}

// Patches returns the patches that Talos can decode, and whose only marked value is in the field.
// They differ in the value's form, such as a URL or a path, because Talos may accept only one.
func (f Field) Patches(marker string) (patches []string) {
	for _, value := range []any{marker, "https://example.com/" + marker, "tcp://" + marker + ".example.com:514", "/var/mnt/" + marker,
		"NAME=" + marker, marker + ".example.com/image", base64.StdEncoding.EncodeToString([]byte(marker)), map[string]any{anyKey: marker}} {
		text, err := yaml.Marshal(with(f.example, f.path, value))
		if err != nil {
			panic(err)
		}
		if _, err := configloader.NewFromBytes(text); err == nil {
			patches = append(patches, string(text))
		}
	}
	return patches
}

// with returns a copy of a document that has a value at a path. A list keeps only its first item.
func with(node any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == item {
		items, _ := node.([]any)
		return []any{with(append(slices.Clone(items), nil)[0], path[1:], value)}
	}
	fields := map[string]any{}
	if existing, ok := node.(map[string]any); ok {
		maps.Copy(fields, existing)
	}
	fields[path[0]] = with(fields[path[0]], path[1:], value)
	return fields
}

// requiredInLists has the fields that an item needs to be valid in the v1alpha1 document, which has no small example.
var requiredInLists = []struct {
	name   string
	fields map[string]any
}{
	{"machine.network.interfaces", map[string]any{"interface": "eth9"}},
	{"machine.files", map[string]any{"op": "create", "path": "/var/example", "content": "example", "permissions": 0o600}},
	{"machine.logging.destinations", map[string]any{"endpoint": "tcp://192.0.2.1:514", "format": "json_lines"}},
	{"machine.kubelet.extraMounts", map[string]any{"source": "/var/a", "destination": "/var/a", "type": "bind"}},
	{"cluster.inlineManifests", map[string]any{"name": "example", "contents": "# Nothing."}},
}

// Fields lists the fields of every kind of document that the machinery describes.
func Fields() []Field {
	fields := fieldsOf(Field{}, reflect.TypeFor[v1alpha1.Config]())
	for n, field := range fields {
		for _, list := range requiredInLists {
			if strings.HasPrefix(field.String(), list.name+item) {
				fields[n].example = with(nil, append(strings.Split(list.name, "."), item), list.fields)
			}
		}
	}
	for _, file := range []*encoder.FileDoc{block.GetFileDoc(), cluster.GetFileDoc(), container.GetFileDoc(), cri.GetFileDoc(),
		extensions.GetFileDoc(), hardware.GetFileDoc(), k8s.GetFileDoc(), network.GetFileDoc(), runtime.GetFileDoc(),
		security.GetFileDoc(), siderolink.GetFileDoc(), storage.GetFileDoc()} {
		for _, doc := range file.Structs {
			head := fmt.Sprintf("{apiVersion: v1alpha1, kind: %s}", doc.Type)
			loaded, err := configloader.NewFromBytes([]byte(head))
			if err != nil {
				continue // It is only a part of a document.
			}
			fields = append(fields, fieldsOf(Field{Kind: doc.Type, example: exampleOf(doc, head)}, reflect.TypeOf(loaded.Documents()[0]))...)
		}
	}
	return fields
}

func exampleOf(doc *encoder.Doc, head string) (example any) {
	text := []byte(head)
	if len(doc.Examples) > 0 {
		var err error
		if text, err = encoder.NewEncoder(doc.Examples[0].GetValue(), encoder.WithComments(encoder.CommentsDisabled)).Encode(); err != nil {
			panic(err)
		}
	}
	if err := yaml.Unmarshal(text, &example); err != nil {
		panic(err)
	}
	return example
}

func (f Field) below(key string) Field {
	f.path = append(slices.Clone(f.path), key)
	return f
}

// fieldsOf returns the fields within a value of type t.
func fieldsOf(at Field, t reflect.Type) (fields []Field) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case t.Kind() == reflect.Map:
		return fieldsOf(at.below(anyKey), t.Elem())
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		return fieldsOf(at.below(item), t.Elem())
	case t.Kind() == reflect.Struct && hasTags(t):
		for member := range t.Fields() {
			name, options, _ := strings.Cut(member.Tag.Get("yaml"), ",")
			switch {
			case options == "inline":
				fields = append(fields, fieldsOf(at, member.Type)...)
			case name == "" || name == "-" || len(at.path) == 0 && (name == "apiVersion" || name == "kind"):
			default:
				fields = append(fields, fieldsOf(at.below(name), member.Type)...)
			}
		}
		return fields
	case slices.Contains([]reflect.Kind{reflect.String, reflect.Struct, reflect.Slice, reflect.Interface}, t.Kind()):
		return []Field{at}
	}
	return nil
}

func hasTags(t reflect.Type) bool {
	for member := range t.Fields() {
		if member.Tag.Get("yaml") != "" {
			return true
		}
	}
	return false
}

// In reports whether a text has a marker, also in another case or at any offset in base64.
func In(text, marker string) bool {
	for offset := range 3 {
		encoded := base64.RawStdEncoding.EncodeToString([]byte(strings.Repeat(" ", offset) + marker))
		if strings.Contains(text, encoded[4:len(encoded)-2]) { // The ends depend on the neighbouring bytes.
			return true
		}
	}
	return strings.Contains(strings.ToLower(text), strings.ToLower(marker))
}
