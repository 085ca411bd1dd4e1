package topf

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"ichor.maesh.dev/cmd/ichor/internal/importer"
	"ichor.maesh.dev/cmd/ichor/internal/importer/gotemplate"
	"ichor.maesh.dev/internal/machineconfig/schematic"
	"ichor.maesh.dev/talos"
)

// functions refuse the environment: it may hold secrets, and need not be the one that topf had.
var functions = template.FuncMap{"env": noEnvironment, "expandenv": noEnvironment}

func noEnvironment(string) (string, error) { return "", errors.New("the environment is not available") }

// context returns what topf's templates see, without a set of settings.
func (r *reader) context(n *node, omit map[string]bool) map[string]any {
	entry := n.settings
	entry.Data = without(entry.Data, "nodes.data.", omit)
	for setting, value := range map[string]*string{"nodes.schematicId": &entry.SchematicID, "nodes.factory": &entry.Factory, "nodes.platform": &entry.Platform} {
		if omit[setting] {
			*value = ""
		}
	}
	name, _, _ := strings.Cut(talos.ImagesOf(n.Config).Installer, ":v")
	_, id := schematic.SplitImage(name)
	fields := map[string]any{"Node": entry.forTemplates(), "Data": without(r.Data, "data.", omit), "SchematicID": id}
	for setting, value := range map[string]string{"clusterName": r.ClusterName, "clusterEndpoint": r.ClusterEndpoint,
		"kubernetesVersion": r.KubernetesVersion, "talosVersion": r.TalosVersion} {
		if !omit[setting] {
			fields[strings.ToUpper(setting[:1])+setting[1:]] = value
		}
	}
	return fields
}

// result returns a file's text for a node, or nil if Ichor cannot know it. The text is secret if it
// would be different without the secret settings.
func (r *reader) result(f *patchFile, n *node) (text []byte, secret bool, err error) {
	text, secret = append([]byte{}, f.Text...), f.Private != ""
	if f.Template {
		if text, err = f.execute(r.context(n, nil)); text == nil {
			return nil, false, err
		}
		differsWithout := func(omit map[string]bool) bool {
			if len(omit) == 0 {
				return false
			}
			other, _ := f.execute(r.context(n, omit))
			return other == nil || !bytes.Equal(other, text)
		}
		if differsWithout(r.unknown) {
			return nil, false, nil
		}
		secret = secret || differsWithout(r.secret)
		err = checkLimits(f.Origin, text)
	} else if len(f.Text) > 0 {
		text = f.Text
	}
	if valsInText.Match(text) {
		return nil, false, err
	}
	return text, secret, err
}

// execute returns nil if the template fails, and an error only if it exceeds a limit.
func (f *patchFile) execute(data any) ([]byte, error) {
	if f.template == nil {
		return nil, nil
	}
	text, err := f.template.Execute(data)
	if limit, ok := errors.AsType[*gotemplate.LimitError](err); ok {
		return nil, fmt.Errorf("%s:%d: %w", f.Origin, limit.Line, limit)
	}
	if err != nil {
		return nil, nil //nolint:nilerr // Only an exceeded limit is an error.
	}
	return append([]byte{}, f.header+text...), nil
}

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
		return strings.ToLower(n.settings.Host) == n.settings.Host && n.settings.Host == importer.StaticHostname(n.Config)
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
