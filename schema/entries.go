package schema

import (
	"cmp"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// entry is a field of a mapping.
type entry struct {
	name       string
	key, value *yaml.Node
}

// entries lists a mapping's fields, with those of merge keys (<<) behind its own. Fields that are given twice are
// problems. Each is taken off the budget here, used or not.
func (d *decoder) entries(n *yaml.Node, at string, depth int) ([]entry, bool) {
	if n.Kind != yaml.MappingNode {
		d.problem(d.position(n), "%s must be a mapping, not %s", orDocument(at), described(n))
		return nil, false
	}
	if n.Style&yaml.TaggedStyle != 0 {
		d.problem(d.position(n), "%s", userfile.TagMessage(n, at))
		return nil, false
	}
	own := make([]entry, 0, len(n.Content)/2)
	var merges []*yaml.Node
	var keys userfile.Keys
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		name := yamlnode.Resolve(key)
		if !d.spend(name, depth) {
			return nil, false
		}
		switch {
		case name.Kind == yaml.ScalarNode && name.ShortTag() == "!!merge":
			merges = append(merges, value)
		case name.Kind != yaml.ScalarNode || isNull(name):
			d.problem(d.position(key), "a key in %s must be a string, not %s", orDocument(at), described(name))
		default:
			if added, problem := keys.Add(key, at); added {
				own = append(own, entry{name.Value, key, value})
			} else if problem != "" {
				d.problem(d.position(key), "%s", problem)
			}
		}
	}
	if len(merges) == 0 {
		return own, !d.over
	}
	have := make(map[string]*yaml.Node, len(own))
	for _, e := range own {
		have[e.name] = e.key
	}
	for _, merge := range merges {
		own = d.merge(own, have, merge, at, depth)
	}
	return own, !d.over
}

// merge adds the fields of a merged mapping, or of a list of them, that aren't there yet.
func (d *decoder) merge(own []entry, have map[string]*yaml.Node, merged *yaml.Node, at string, depth int) []entry {
	if !d.spend(merged, depth) {
		return own
	}
	const want = "the merge key << in %s must be a mapping or a list of mappings, not %s"
	switch from := yamlnode.Resolve(merged); from.Kind {
	case yaml.SequenceNode:
		for _, each := range from.Content {
			if yamlnode.Resolve(each).Kind != yaml.MappingNode {
				d.problem(d.position(each), want, orDocument(at), described(yamlnode.Resolve(each)))
				continue
			}
			own = d.merge(own, have, each, at, depth+1)
		}
	case yaml.MappingNode:
		more, _ := d.entries(from, at, depth+1)
		for _, e := range more {
			if have[e.name] == nil {
				have[e.name] = e.key
				own = append(own, e)
			}
		}
	default:
		d.problem(d.position(merged), want, orDocument(at), described(from))
	}
	return own
}

func orDocument(at string) string {
	return cmp.Or(at, "the document")
}
