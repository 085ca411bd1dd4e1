package topf

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/talos/render"
)

var plainName = regexp.MustCompile(`^[a-z0-9]+(-[a-z0-9]+)*$`)

// field is a [fieldSet] for the users of a template. It declares the values that it refers to.
func (r *reader) field(names []string, users []*node) (operand, int) {
	each := func(code string, get func(*node) string) operand {
		o := operand{code: code}
		for _, n := range users {
			o.samples = append(o.samples, get(n))
		}
		return o
	}
	every := func(test func(*node) bool) bool {
		return !slices.ContainsFunc(users, func(n *node) bool { return !test(n) })
	}
	host := each("machine.host", func(n *node) string { return n.Endpoint })
	switch first, second := strings.Join(names[:min(1, len(names))], ""), strings.Join(names[:min(2, len(names))], "."); {
	case first == "Data" && len(names) > 1:
		return r.clusterValue("data."+names[1], r.Data[names[1]]), 2
	case second == "Node.Data" && len(names) > 2:
		return r.nodeValue("nodes.data."+names[2], users, func(n *node) any { return n.settings.Data[names[2]] }), 3
	case second == "Node.Role":
		return each(roleField, func(n *node) string { return n.settings.Role }), 2
	case second == "Node.Endpoint":
		return host, 2
	case second == "Node.IP" && every(func(n *node) bool { return fmt.Sprint(n.settings.forTemplates().IP) == n.Endpoint }):
		// Other methods of the address are only evaluated.
		return map[string]operand{"": host, "String": host, "Is4": boolean(`!machine.host.contains(":")`),
			"Is6": boolean(`machine.host.contains(":")`)}[strings.Join(names[2:], ".")], len(names)
	case second == "Node.Host" && every(func(n *node) bool {
		return strings.ToLower(n.settings.Host) == n.settings.Host && n.settings.Host == render.StaticHostname(n.Config)
	}):
		return each("machine.hostname", func(n *node) string { return n.settings.Host }), 2
	case second == "Node.Host":
		return r.nodeValue("nodes.host", users, func(n *node) any { return n.settings.Host }), 2
	case first == "ClusterEndpoint" && r.public("clusterEndpoint", r.ClusterEndpoint) != "":
		return operand{code: "cluster.endpoint", samples: []any{r.ClusterEndpoint}}, 1
	case first == "ClusterName" && plainName.MatchString(r.public("clusterName", r.ClusterName)) && (r.Name == "" || r.Name == r.ClusterName):
		return operand{code: "cluster.name", samples: []any{r.ClusterName}}, 1
	case first == "ClusterName":
		return r.clusterValue("clusterName", r.ClusterName), 1
	}
	return operand{}, 0
}

func (r *reader) clusterValue(setting string, value any) operand {
	if r.secret[setting] || r.unknown[setting] || !storable(value) {
		return operand{}
	}
	key := r.key(setting)
	if value == nil {
		return operand{code: "values." + key}
	}
	r.source.Values[key] = value
	return operand{code: "values." + key, samples: []any{value}}
}

func (r *reader) nodeValue(setting string, users []*node, get func(*node) any) operand {
	if r.secret[setting] || r.unknown[setting] || slices.ContainsFunc(users, func(n *node) bool { return !storable(get(n)) }) {
		return operand{}
	}
	key := r.key(setting)
	o := operand{code: "values." + key}
	for _, n := range users {
		if value := get(n); value != nil {
			n.Values[key], o.samples = value, append(o.samples, value)
		}
	}
	return o
}

var notInKey = regexp.MustCompile(`\W`)

// key returns the name of a setting in spec.values. Ichor has one set of names where topf has two,
// so a node's key gets a prefix if the cluster has it too.
func (r *reader) key(setting string) string {
	if key := r.keys[setting]; key != "" {
		return key
	}
	name, ofNode := strings.CutPrefix(setting, "nodes.")
	name = strings.TrimPrefix(name, "data.")
	key := notInKey.ReplaceAllString(name, "_")
	if _, shared := r.Data[name]; shared && ofNode && key != "" {
		key = "node" + strings.ToUpper(key[:1]) + key[1:]
	}
	for !selectable(key) || r.taken[key] {
		key = "_" + key
	}
	r.keys[setting], r.taken[key] = key, true
	return key
}

// storable reports whether spec.values can hold a value without changing it.
func storable(value any) bool {
	switch value := value.(type) {
	case nil, string, bool, int:
		return true
	case []any:
		return !slices.ContainsFunc(value, func(item any) bool { return !storable(item) })
	case map[string]any:
		return storable(slices.Collect(maps.Values(value)))
	}
	return false
}
