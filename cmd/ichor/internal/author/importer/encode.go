package importer

import (
	"encoding/json"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
)

var comments = map[string]string{
	".spec.mode":              "Ichor changes no machine. Remove the next line to let it take control.",
	".spec.talosVersion":      "renovate: datasource=github-releases depName=siderolabs/talos",
	".spec.kubernetesVersion": "renovate: datasource=docker depName=ghcr.io/siderolabs/kubelet",
	".spec.contract":          "The Talos version whose config defaults apply. Upgrades do not change it.",
}

// addFile adds a file under a free name, which it returns.
func (b *builder) addFile(base, extension string, text []byte) string {
	name := unique(base, func(name string) bool { return b.files[name+extension] != nil }) + extension
	b.files[name] = text
	return name
}

// encode adds the bundle, the cluster and the machines to the files.
func (b *builder) encode() (err error) {
	if b.files[b.cluster.Spec.Secrets.File], err = b.Bundle.Marshal(); err != nil {
		return err
	}
	for _, m := range b.machines {
		text, err := encodeObject(m.object, nil)
		if err != nil {
			return err
		}
		if m.UUID == "" {
			text = append(text, "  # Add uuid before approving; 'ichor node describe "+m.object.Metadata.Name+"' shows it.\n"...)
		}
		if !m.Running {
			text = append(text, "  approved: false\n"...)
		}
		b.files["machines/"+m.object.Metadata.Name+".yaml"] = append([]byte(m.header), text...)
	}
	text, err := encodeObject(b.cluster, comments)
	b.files["cluster.yaml"] = append([]byte(b.header), text...)
	return err
}

// encodeObject goes through JSON, which has the schema's field names and order.
func encodeObject(object any, comments map[string]string) ([]byte, error) {
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil {
		return nil, err
	}
	tidy(document.Content[0], "", comments)
	return configdiff.Encode(&document)
}

// tidy switches to block style, removes empty sections and adds comments.
func tidy(node *yaml.Node, path string, comments map[string]string) {
	node.Style = 0
	if node.Kind != yaml.MappingNode {
		for _, item := range node.Content {
			tidy(item, path, comments)
		}
		return
	}
	var kept []*yaml.Node
	for pair := range slices.Chunk(node.Content, 2) {
		key, value := pair[0], pair[1]
		at := path + "." + key.Value
		key.Style, key.HeadComment = 0, comments[at]
		tidy(value, at, comments)
		if at == ".spec.id" {
			value.Style = yaml.DoubleQuotedStyle // Hex digits can look like a number.
		}
		unset := path == ".spec.rollout" || at == ".spec.uuid" && value.Value == ""
		meaningfulIfEmpty := strings.HasPrefix(at, ".spec.values.")
		if !unset && (value.Kind == yaml.ScalarNode || len(value.Content) > 0 || meaningfulIfEmpty) {
			kept = append(kept, pair...)
		}
	}
	node.Content = kept
}
