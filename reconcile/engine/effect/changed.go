package effect

import (
	"bytes"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// ChangedFields returns the sorted paths at which two configs differ. It includes no value, and
// does not descend into lists. A document that only a has is named by its kind, because its name
// was read from a machine and may be a secret.
func ChangedFields(a, b config.Provider) []string {
	a, b = meaning.Differing(a, b)
	named := map[string]bool{}
	for _, document := range b.Documents() {
		if withName, ok := document.(coreconfig.NamedDocument); ok {
			named[document.Kind()+"/"+withName.Name()] = true
		}
	}
	before, after := leaves(a, named), leaves(b, named)
	changed := map[string]bool{}
	for _, side := range []map[string]any{before, after} {
		for path := range side {
			if !reflect.DeepEqual(before[path], after[path]) {
				changed[printable.Truncate(printable.Text(path), 100)] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

// leaves returns a config's values by path. The path of a typed document starts with its kind, and
// its name if named has both.
func leaves(c config.Provider, named map[string]bool) map[string]any {
	values := map[string]any{}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		fields, isMap := value.(map[string]any)
		if !isMap {
			values[strings.TrimPrefix(path, ".")] = value
		}
		for key, field := range fields {
			walk(path+"."+key, field)
		}
	}
	text, _ := c.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled)) // The caller has diffed both configs.
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document map[string]any
		if decoder.Decode(&document) != nil {
			return values
		}
		id := ""
		if kind, typed := document["kind"]; typed {
			id = fmt.Sprint(kind)
			if withName := fmt.Sprint(id, "/", document["name"]); named[withName] {
				id = withName
			}
			delete(document, "apiVersion")
			delete(document, "kind")
			delete(document, "name")
			if len(document) == 0 {
				values[id] = true
			}
		}
		walk(id, document)
	}
}
