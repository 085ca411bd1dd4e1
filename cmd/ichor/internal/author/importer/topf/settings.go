package topf

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/yaml/yamllimit"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// settings are the fields of topf.yaml that affect machine configs.
type settings struct {
	ClusterName       string         `yaml:"clusterName"`
	ClusterEndpoint   string         `yaml:"clusterEndpoint"`
	KubernetesVersion string         `yaml:"kubernetesVersion"`
	TalosVersion      string         `yaml:"talosVersion"`
	SchematicID       string         `yaml:"schematicId"`
	Factory           string         `yaml:"factory"`
	NodesProvider     string         `yaml:"nodesProvider"`
	PatchesDir        string         `yaml:"patchesDir"`
	Data              map[string]any `yaml:"data"`
	Nodes             []nodeSettings `yaml:"nodes"`
}

// nodeSettings is an entry of nodes.
type nodeSettings struct {
	Host         string         `yaml:"host"`
	IP           string         `yaml:"ip"`
	Role         string         `yaml:"role"`
	Data         map[string]any `yaml:"data"`
	TalosVersion string         `yaml:"talosVersion"`
	SchematicID  string         `yaml:"schematicId"`
	Factory      string         `yaml:"factory"`
	Platform     string         `yaml:"platform"`
	SecureBoot   bool           `yaml:"secureboot"`
}

// templateNode is what templates see as .Node. As in topf, they can call the methods of its address.
type templateNode struct {
	nodeSettings
	IP          *netip.Addr
	RuntimeData runtimeData
}

func (n nodeSettings) forTemplates() templateNode {
	if address, err := netip.ParseAddr(n.IP); err == nil {
		return templateNode{nodeSettings: n, IP: &address}
	}
	return templateNode{nodeSettings: n}
}

// Endpoint returns the address that topf connects to.
func (n nodeSettings) Endpoint() string {
	return cmp.Or(n.IP, n.Host)
}

// valsReference matches a value that vals looks up, or that 1Password's op inject replaces before topf runs.
var valsReference = regexp.MustCompile(`^(ref\+\w+|op)://`)

// variable matches what a program such as envsubst may have replaced before topf ran.
var variable = regexp.MustCompile(`\$(\{|[A-Z_])`)

// unencryptable are the settings that a fleet stores in plain text.
var unencryptable = []string{"kubernetesVersion", "talosVersion", "nodes.host", "nodes.ip", "nodes.talosVersion"}

// eachSetting visits the scalars of topf.yaml with the name of their setting, such as nodes.ip or
// data.vip. Secrecy is decided per setting.
func eachSetting(node *yaml.Node, setting string, visit func(setting string, scalar *yaml.Node)) {
	switch node.Kind {
	case yaml.ScalarNode:
		visit(setting, node)
	case yaml.AliasNode:
		eachSetting(node.Alias, setting, visit)
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			inner, key := setting, yamlnode.Resolve(pair[0])
			if key.ShortTag() != "!!merge" && slices.Contains([]string{"", "data", "nodes", "nodes.data"}, setting) {
				inner = strings.TrimPrefix(setting+"."+key.Value, ".")
			}
			eachSetting(pair[1], inner, visit)
		}
	default:
		for _, child := range node.Content {
			eachSetting(child, setting, visit)
		}
	}
}

func parseDocument(name string, text []byte) (*yaml.Node, error) {
	documents, err := yamllimit.Parse(text)
	if exceeded, ok := errors.AsType[*yamllimit.Error](err); ok {
		return nil, fmt.Errorf("%s:%d: %s", name, max(exceeded.Line, 1), exceeded.Message)
	}
	if failed, ok := errors.AsType[*yaml.LoadError](err); ok {
		return nil, fmt.Errorf("%s:%d: the file is not valid YAML%s", name, failed.Mark.Line, syntaxCause(failed))
	}
	if len(documents) == 0 {
		return nil, fmt.Errorf("%s:1: the file has no YAML document", name)
	}
	return documents[0], nil
}

// syntaxCause returns the end of a message about invalid YAML. It quotes nothing, because the text may be secret.
func syntaxCause(failed *yaml.LoadError) string {
	if failed.Stage == yaml.ScannerStage || failed.Stage == yaml.ParserStage {
		return ": " + failed.Message
	}
	return ""
}

func (r *reader) readSettings() error {
	file, err := r.Open(r.File)
	if err != nil {
		return err
	}
	if err := importer.ExpectFormat("topf", r.File, file.Text); err != nil {
		return err
	}
	if r.document, err = parseDocument(r.File, file.Text); err != nil {
		return err
	}
	r.comments = file.Text
	if err := r.document.Decode(&r.settings); err != nil {
		line := 1
		if failed, ok := errors.AsType[*yaml.LoadError](err); ok {
			line = max(failed.Mark.Line, 1)
		}
		return fmt.Errorf("%s:%d: a value has the wrong type, or a key is repeated", r.File, line) // The cause may quote a secret.
	}
	if r.ClusterEndpoint == "" {
		return failure.New(fmt.Errorf("%s:1: clusterEndpoint is missing, so this is not a topf.yaml", r.File), "see 'ichor import --help' for other sources")
	}
	if err := r.classify(file); err != nil {
		return err
	}
	return r.checkNodes()
}

// classify finds the settings that are secret, and those whose values only vals knows.
func (r *reader) classify(file importer.File) error {
	r.secret, r.unknown = map[string]bool{}, map[string]bool{}
	if file.Encrypted != nil {
		encrypted, err := parseDocument(r.File, file.Encrypted)
		if err != nil {
			return err
		}
		eachSetting(encrypted, "", func(setting string, scalar *yaml.Node) {
			if strings.HasPrefix(scalar.Value, "ENC[") && !strings.HasSuffix(scalar.Value, "type:comment]") {
				r.secret[setting] = true
			}
		})
	}
	eachSetting(r.document, "", func(setting string, scalar *yaml.Node) {
		if valsReference.MatchString(scalar.Value) || variable.MatchString(scalar.Value) {
			r.unknown[setting] = true
		}
		if file.Private != "" && file.Encrypted == nil || r.unknown[setting] ||
			strings.Contains(setting, "data.") && importer.LooksSecret([]byte(setting+": "+scalar.Value)) {
			r.secret[setting] = true
		}
	})
	maps.DeleteFunc(r.secret, func(setting string, _ bool) bool {
		return setting == "nodes.role" || slices.Contains(r.Public, setting)
	})
	eachSetting(r.document, "", func(setting string, scalar *yaml.Node) {
		if r.secret[setting] && scalar.ShortTag() == "!!str" {
			r.hidden = append(r.hidden, scalar.Value)
		}
	})
	if needed := slices.DeleteFunc(slices.Clone(unencryptable), func(setting string) bool { return !r.secret[setting] }); len(needed) > 0 {
		list := strings.Join(needed, ",")
		hint := "allow that with --public " + list
		if file.Private != "" {
			hint += fmt.Sprintf(", or all values of the file with --public %s (%s)", r.File, file.Private)
		}
		return failure.New(fmt.Errorf("%s: a fleet stores names, addresses and versions in plain text, but these are secret: %s", r.File, list), hint)
	}
	return nil
}

func (r *reader) checkNodes() error {
	var lines []int
	eachSetting(r.document, "", func(setting string, scalar *yaml.Node) {
		if setting == "nodes.host" {
			lines = append(lines, scalar.Line)
		}
	})
	for i := range r.Nodes {
		n, line := &r.Nodes[i], 1
		if len(lines) == len(r.Nodes) {
			line = lines[i]
		}
		if valsReference.MatchString(n.IP) {
			n.IP = ""
		}
		switch _, err := netip.ParseAddr(n.IP); {
		case valsReference.MatchString(n.Host):
			return fmt.Errorf("%s:%d: Ichor does not resolve vals references; write the host itself", r.File, line)
		case !filepath.IsLocal(n.Host) || filepath.Base(n.Host) != n.Host:
			return fmt.Errorf("%s:%d: each node needs a host, which is a DNS name", r.File, line)
		case n.IP != "" && err != nil:
			return fmt.Errorf("%s:%d: the ip of %s is not an IP address", r.File, line, n.Host)
		}
	}
	return nil
}

// without returns data without the keys that are in a set of settings. The copy is deep, because a
// template can put a secret into a nested map, where a later execution would find it.
func without(data map[string]any, prefix string, settings map[string]bool) map[string]any {
	data, _ = copyValue(data).(map[string]any)
	maps.DeleteFunc(data, func(key string, _ any) bool { return settings[prefix+key] })
	return data
}

func copyValue(value any) any {
	switch value := value.(type) {
	case map[string]any:
		fields := maps.Clone(value)
		for key, field := range fields {
			fields[key] = copyValue(field)
		}
		return fields
	case []any:
		items := slices.Clone(value)
		for n, item := range items {
			items[n] = copyValue(item)
		}
		return items
	}
	return value
}
