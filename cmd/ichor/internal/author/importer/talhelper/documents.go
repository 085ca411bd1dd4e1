package talhelper

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime/extensions"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
)

// object is a YAML mapping. Conversions remove the keys that they use, so the rest can be reported.
type object = map[string]any

// objectOf decodes a field through a Talos type, which checks and normalizes it.
func objectOf[T any](r *reader, f field) object {
	return convert[object](r, f.at(), new(decode[T](r, f)))
}

// convert changes the type of a value through YAML.
func convert[T any](r *reader, at string, value any) (converted T) {
	if yaml.Unmarshal(r.marshal(at, value), &converted) != nil {
		r.failf(at, "cannot convert the config; use 'ichor import cluster'") // The cause may quote a secret.
	}
	return converted
}

// takePath removes and returns the value at a path of keys. The empty path clears the object.
func takePath(o object, path []string) any {
	if len(path) == 0 {
		clear(o)
		return nil
	}
	if len(path) == 1 {
		return takeAs[any](o, path[0])
	}
	inner, _ := o[path[0]].(object)
	return takePath(inner, path[1:])
}

func takeAs[T any](o object, key string) T {
	value, _ := o[key].(T)
	delete(o, key)
	return value
}

// take moves keys to a new object, without empty texts and zeros. "old:new" renames a key.
func take(o object, keys string) object {
	taken := object{}
	for key := range strings.FieldsSeq(keys) {
		from, to, _ := strings.Cut(key, ":")
		if value := takeAs[any](o, from); value != nil && value != "" && value != 0 {
			taken[cmp.Or(to, from)] = value
		}
	}
	return taken
}

// unused reports the settings that remain in an object.
func (r *reader) unused(f field, o object) {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		if o[key] != nil && !reflect.ValueOf(o[key]).IsZero() {
			r.ignored(f.find(key).at(), key)
		}
	}
}

// emit merges a document that was made from a field into the node's config.
func (n *node) emit(f field, kind string, parts ...object) {
	at, document := f.at(), object{}
	for _, part := range parts {
		maps.Copy(document, part)
	}
	n.recordEmitted(f, kind, document)
	document["apiVersion"], document["kind"] = "v1alpha1", kind
	text := n.marshal(at, document)
	if patched, err := configdiff.Apply(n.Config, text); err != nil {
		n.failf(at, "cannot generate a %s: %s", kind, n.cause(file{text: text}, err))
	} else {
		n.Config = patched
	}
}

// documents adds the firewall, extension services and volumes.
func (n *node) documents() {
	if f := n.get("ingressFirewall"); !f.empty() {
		firewall := n.section(f, "defaultAction rules")
		n.emit(cmp.Or(firewall["defaultAction"], f), "NetworkDefaultActionConfig", object{"ingress": cmp.Or(decode[string](n.reader, firewall["defaultAction"]), "accept")})
		emitEach[network.RuleConfigV1Alpha1](n, firewall["rules"], "NetworkRuleConfig", "name portSelector ingress")
	}
	emitEach[extensions.ServiceConfigV1Alpha1](n, n.get("extensionServices"), "ExtensionServiceConfig", "name configFiles environment")
	emitEach[block.VolumeConfigV1Alpha1](n, n.get("volumes"), "VolumeConfig", "name provisioning encryption")
	emitEach[block.UserVolumeConfigV1Alpha1](n, n.get("userVolumes"), "UserVolumeConfig", "name volumeType provisioning filesystem encryption")
}

func emitEach[T any](n *node, list field, kind, keys string) {
	for _, f := range n.list(list) {
		o := objectOf[T](n.reader, f)
		n.emit(f, kind, take(o, keys))
		n.unused(f, o)
	}
}
