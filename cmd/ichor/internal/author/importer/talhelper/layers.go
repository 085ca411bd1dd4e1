package talhelper

import (
	"bytes"
	"path/filepath"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
)

// patch is an entry of patches or extraManifests, evaluated for one node.
type patch struct {
	entry  field
	scope  importer.Scope
	inline bool
	// original is the user's text, and result is the text after its template and variables.
	original, result file
	roots            []*yaml.Node
	// masked is the result with a mask for each secret variable. It is nil if there is none.
	masked []byte
}

var maskedValue = regexp.MustCompile("(?i)" + mask)

// keep adds a patch to the node's layers, so that the fleet gets a file with its name and comments.
func (n *node) keep(p patch) {
	if n.err != nil {
		return
	}
	layer := n.layer(p)
	if slices.ContainsFunc(p.roots, func(root *yaml.Node) bool { return root.Kind == yaml.SequenceNode }) {
		n.source.Notef("%s: the JSON patch is replaced by its result", layer.Origin)
		return
	}
	applied := importer.Applied{Layer: layer, Text: n.layerText(p, p.result.text), Secret: p.result.secret}
	if p.masked != nil && !applied.Secret {
		// Generated patches take over the secret settings. A patch that has no others is encrypted as it is.
		plain, _ := n.defaults.KnownPart(&n.Node, importer.Partial{Text: p.masked, Other: p.result.text, Unknown: maskedValue})
		if plain == nil {
			applied.Secret = true
		} else {
			applied.Whole = applied.Text
			applied.Text = n.layerText(p, plain)
		}
	}
	n.Layers = append(n.Layers, applied)
}

// layerText returns a patch's text as a file, below the comments of its entry in the talconfig.
func (r *reader) layerText(p patch, text []byte) []byte {
	if p.inline && !bytes.HasSuffix(text, []byte("\n")) {
		text = endLine(text)
	}
	beside := r.comments[p.entry.node]
	if header := joinComments(beside.head, beside.line); header != "" {
		return append([]byte(header+"\n"), text...)
	}
	return text
}

// endLine adds the final line break that an inline patch lacks, unless that would add one to its last value.
func endLine(text []byte) []byte {
	ended := append(slices.Clip(text), '\n')
	last := func(text []byte) (value string) {
		roots, _ := documents(text) // The patch has been parsed before.
		walk(&yaml.Node{Content: roots}, func(node *yaml.Node) {
			if node.Kind == yaml.ScalarNode {
				value = node.Value
			}
		})
		return value
	}
	if last(ended) != last(text) {
		return text
	}
	return ended
}

// layer returns the same layer for all nodes that have a patch in the same scope.
func (r *reader) layer(p patch) *importer.Layer {
	key := string(p.scope) + "\x00" + p.original.name + "\x00" + string(p.original.text)
	if layer := r.layers[key]; layer != nil {
		return layer
	}
	layer := &importer.Layer{Origin: p.original.name, Scope: p.scope, PerNode: bytes.Contains(p.original.text, []byte("{{"))}
	r.layers[key] = layer
	commented := p.original.text
	switch {
	case p.inline:
		layer.Origin = p.original.at(1)
		if p.masked != nil {
			commented = maskedValue.ReplaceAll(p.masked, []byte("(hidden)"))
		}
	case r.isSecret(p.entry):
		// The file's name comes from a secret variable.
		layer.Origin = p.entry.at()
		return layer
	default:
		layer.Name = importer.LayerName(filepath.Base(p.original.name))
	}
	if !p.original.secret {
		r.source.KeepComments(p.original.name, p.original.offset, commented)
	}
	return layer
}
