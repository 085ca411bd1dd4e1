package talhelper

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	talosyaml "go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
)

// The keys of each section that affect machine configs.
const (
	clusterKeys = `clusterName talosVersion kubernetesVersion endpoint domain allowSchedulingOnMasters
		allowSchedulingOnControlPlanes additionalMachineCertSans additionalApiServerCertSans inlineManifests
		clusterPodNets clusterSvcNets cniConfig patches nodes imageFactory controlPlane worker`
	roleKeys = `nodeLabels nodeAnnotations nodeTaints machineDisks machineFiles disableSearchDomain kernelModules
		nameservers networkInterfaces extraManifests certSANs patches talosImageURL schematic machineSpec
		ingressFirewall extensionServices volumes userVolumes`
	nodeKeys = roleKeys + ` hostname ipAddress controlPlane installDisk installDiskSelector ignoreHostname
		overridePatches overrideExtraManifests overrideMachineCertSANs`
)

// field is a value in the talconfig. The zero value is an absent field.
type field struct {
	file, name string
	node       *yaml.Node
}

type section map[string]field

func (f field) at() string {
	if f.node == nil {
		return "talconfig"
	}
	return fmt.Sprintf("%s:%d", f.file, f.node.Line)
}

// empty reports whether talhelper treats the field as unset. An empty list or mapping is set.
func (f field) empty() bool {
	return f.node == nil || f.node.ShortTag() == "!!null" || f.node.Kind == yaml.ScalarNode && (f.node.Value == "" || f.node.Value == "false")
}

func (f field) inner(name string, node *yaml.Node) field {
	if node.Kind == yaml.AliasNode {
		node = node.Alias
	}
	return field{f.file, name, node}
}

// ignoredSetting is a setting without an effect, with the places that have it.
type ignoredSetting struct {
	name   string
	places []string
}

func (r *reader) ignored(at, name string) {
	i := slices.IndexFunc(r.ineffective, func(s ignoredSetting) bool { return s.name == name })
	switch {
	case i < 0:
		r.ineffective = append(r.ineffective, ignoredSetting{name, []string{at}})
	case !slices.Contains(r.ineffective[i].places, at):
		r.ineffective[i].places = append(r.ineffective[i].places, at)
	}
}

// reportIgnored adds one note for each setting, however many nodes have it.
func (r *reader) reportIgnored() {
	for _, s := range r.ineffective {
		at := s.places[0]
		if others := len(s.places) - 1; others > 0 {
			at += " and " + plural.Count(others, "other place")
		}
		r.source.Notef("%s: %s is not imported: it has no effect on the configs that talhelper 3.1 generates", at, s.name)
	}
}

// section reads a mapping and reports the keys that are not among the known ones.
func (r *reader) section(f field, known string) section {
	var nodes map[string]yaml.Node
	if f.empty() {
		return nil
	}
	if f.node.Decode(&nodes) != nil {
		r.failf(f.at(), "expected a mapping without duplicate keys")
	}
	found, keys := section{}, strings.Fields(known)
	for _, key := range slices.Sorted(maps.Keys(nodes)) {
		if value := f.inner(key, new(nodes[key])); slices.Contains(keys, key) {
			found[key] = value
		} else {
			r.ignored(value.at(), key)
		}
	}
	return found
}

func (r *reader) list(f field) []field {
	if f.empty() {
		return nil
	}
	if f.node.Kind != yaml.SequenceNode {
		r.failf(f.at(), "%s must be a list", f.name)
		return nil
	}
	return xslices.Map(f.node.Content, func(item *yaml.Node) field { return f.inner(f.name, item) })
}

var (
	unknownField = regexp.MustCompile(`field (\S+) not found`)
	// lineNumber matches positions within re-encoded text, which would mislead.
	lineNumber = regexp.MustCompile(`yaml: |(construct|unmarshal) errors:|\(?line \d+\)?:?`)
)

// decode converts a field to a type. Unknown keys are skipped, as talhelper does, and reported.
func decode[T any](r *reader, f field) (value T) {
	if f.node == nil {
		return value
	}
	var plain any
	if f.node.Decode(&plain) != nil {
		r.failf(f.at(), "%s has a duplicate key, or an invalid tag or alias", f.name)
		return value
	}
	text := r.marshal(f.at(), plain)
	if err := talosyaml.Unmarshal(text, &value); err != nil {
		r.failf(f.at(), "invalid %s: %s", f.name, r.cause(file{text: text}, err))
		return value
	}
	strict := talosyaml.NewDecoder(bytes.NewReader(text))
	strict.KnownFields(true)
	if err := strict.Decode(new(T)); err != nil {
		for _, match := range unknownField.FindAllStringSubmatch(err.Error(), -1) {
			name := match[1]
			if userfile.MayBeValue(name, f.hasValue(name)) {
				name = "a key in " + f.name
			}
			r.ignored(f.find(match[1]).at(), name)
		}
	}
	return value
}

// find returns the first key with a name within the field, or else the field.
func (f field) find(key string) field {
	found := f
	walk(f.node, func(node *yaml.Node) {
		if node.Value == key && found == f {
			found.node = node
		}
	})
	return found
}

// hasValue reports whether a key with a name has a value anywhere within the field.
func (f field) hasValue(key string) (found bool) {
	walk(f.node, func(node *yaml.Node) {
		for i := 1; node.Kind == yaml.MappingNode && i < len(node.Content); i += 2 {
			if node.Content[i-1].Value == key && node.Content[i].ShortTag() != "!!null" {
				found = true
			}
		}
	})
	return found
}

func walk(node *yaml.Node, visit func(*yaml.Node)) {
	for _, inner := range node.Content {
		walk(inner, visit)
	}
	visit(node)
}

func (r *reader) marshal(at string, value any) []byte {
	text, err := talosyaml.Marshal(value)
	r.ok(at, err)
	return text
}

// cause describes an error in a text, unless it could quote part of a secret.
func (r *reader) cause(f file, err error) string {
	if f.secret || r.source.Secrets.Mentioned(string(f.text)) {
		return "details are hidden because it contains secrets"
	}
	return lineNumber.ReplaceAllString(err.Error(), "")
}
