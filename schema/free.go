package schema

import (
	"fmt"
	"math"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// Literal is an unquoted number or boolean in a free-form field that loses its spelling when it is
// decoded, such as 007 or 1.10. Decoding it as written instead would change the configs of running
// machines, so validation reports it where Talos expects a string.
type Literal struct {
	Position
	// Field is the free-form field, and Keys lead to the value inside it. Lists add no key.
	Field string
	Keys  []string
	// Written and Read are the value before and after decoding.
	Written, Read string
}

// maxLiterals limits the literals recorded for one document.
const maxLiterals = 1000

// freeMapping reads what has no fields of its own here: an inline patch, a disk selector. It gives what JSON can hold:
// map[string]any, []any, string, bool, int64, uint64 and float64, and nil.
func (d *decoder) freeMapping(entries []entry, at string, depth int) map[string]any {
	made := make(map[string]any, len(entries))
	for _, e := range entries {
		d.freePath = append(d.freePath, e.name)
		made[e.name] = d.free(e.value, join(at, e.name), depth+1)
		d.freePath = d.freePath[:len(d.freePath)-1]
		if d.over {
			break
		}
	}
	return made
}

func (d *decoder) free(n *yaml.Node, at string, depth int) any {
	if !d.spend(n, depth) {
		return nil
	}
	n = yamlnode.Resolve(n)
	switch n.Kind {
	case yaml.MappingNode:
		entries, ok := d.entries(n, at, depth)
		if !ok {
			return nil
		}
		return d.freeMapping(entries, at, depth)
	case yaml.SequenceNode:
		items := make([]any, 0, min(len(n.Content), MaxValues))
		for _, item := range n.Content {
			items = append(items, d.free(item, at+"[]", depth+1))
			if d.over {
				break
			}
		}
		return items
	default:
		return d.freeScalar(n, at)
	}
}

func (d *decoder) freeScalar(n *yaml.Node, at string) any {
	if n.Style&yaml.TaggedStyle != 0 && n.Tag != "!!str" {
		d.problem(d.position(n), "%s", userfile.TagMessage(n, at))
		return nil
	}
	switch n.ShortTag() {
	case "!!null":
		return nil
	case "!!bool", "!!int", "!!float":
		var made any
		if err := n.Decode(&made); err != nil {
			d.problem(d.position(n), "%s is not a valid number or boolean; put it in quotes", cut(at))
			return nil
		}
		if read := fmt.Sprint(made); read != n.Value && len(d.literals) < maxLiterals {
			d.literals = append(d.literals, Literal{Position: d.position(n), Keys: slices.Clone(d.freePath), Written: cut(n.Value), Read: read})
		}
		return d.jsonNumber(n, made, at)
	default: // a text; a date is one too
		return n.Value
	}
}

// jsonNumber gives a number in a type that JSON and CEL take.
func (d *decoder) jsonNumber(n *yaml.Node, made any, at string) any {
	switch v := reflect.ValueOf(made); v.Kind() {
	case reflect.Int, reflect.Int64:
		return v.Int()
	case reflect.Uint64:
		return v.Uint()
	case reflect.Float64:
		if math.IsNaN(v.Float()) || math.IsInf(v.Float(), 0) {
			d.problem(d.position(n), "%s is %s, which is not a finite number; put it in quotes if it is a string", cut(at), shown(n.Value))
			return nil
		}
		return v.Float()
	default:
		return made
	}
}
