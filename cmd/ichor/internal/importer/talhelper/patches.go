package talhelper

import (
	"bytes"
	"path/filepath"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/cmd/ichor/internal/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/importer"
)

// patches applies patches in talhelper's order: role, node, and global patches last.
func (n *node) patches() {
	role := importer.Workers
	if n.controlPlane {
		role = importer.ControlPlanes
	}
	data := n.Config
	n.patchAll(n.inherited("patches", "overridePatches"), role, data)
	n.patchAll(n.list(n.own["patches"]), importer.Machines, data)
	n.patchAll(n.list(n.top["patches"]), importer.All, n.Config)
	for _, f := range append(n.list(n.own["extraManifests"]), n.inherited("extraManifests", "overrideExtraManifests")...) {
		manifest := n.template(n.open(f.at(), n.resolve(decode[string](n.reader, f))), n.Config)
		n.apply(manifest, n.parse(manifest))
	}
}

// patchAll applies a list of patches. data is the config that their templates see.
func (n *node) patchAll(entries []field, scope importer.Scope, data config.Provider) {
	for _, f := range entries {
		text := decode[string](n.reader, f)
		switch {
		case strings.HasPrefix(text, "@"):
			original := n.open(f.at(), n.resolve(text))
			patch := n.template(original, data)
			n.apply(patch, n.expand(patch, n.parse(patch)))
			n.offer(f, original, scope)
		case text != "" && !strings.ContainsAny(text, " \n[{"):
			// Talos reads a bare path itself, without templates or variables.
			patch := n.open(f.at(), n.resolve(text))
			n.apply(patch, n.parse(patch))
			n.offer(f, patch, scope)
		default:
			patch, secret := f.inline(text), n.taintOf(f.node)
			patch.secret = secret != nil && strings.Contains(text, "{{")
			patch = n.template(patch, data)
			roots := n.parse(patch)
			if secret != nil && !patch.secret {
				n.taintDocuments(roots, *secret)
			}
			n.apply(patch, roots)
		}
	}
}

// inline returns a text that is part of the talconfig.
func (f field) inline(text string) file {
	offset := f.node.Line - 1
	if f.node.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		offset++
	}
	return file{name: f.file, offset: offset, text: []byte(text)}
}

func (n *node) template(f file, data config.Provider) file {
	if n.err != nil || !bytes.Contains(f.text, []byte("{{")) {
		return f
	}
	n.source.Notef("%s: the template is replaced by its current result", f.at(1))
	return n.execute(f, data.RawV1Alpha1(), n.withoutSecrets(data))
}

// offer lets the importer keep a patch file as it is written.
func (n *node) offer(entry field, f file, scope importer.Scope) {
	if f.secret || n.isSecret(entry) {
		return
	}
	key := string(scope) + f.name
	if n.kept[key] == nil {
		name := strings.TrimSuffix(filepath.Base(f.name), filepath.Ext(f.name))
		n.kept[key] = &importer.PatchFile{Name: name, Scope: scope, Text: bytes.ReplaceAll(f.text, []byte("$$"), []byte("$"))}
	}
	n.Files = append(n.Files, n.kept[key])
}

// apply applies the documents of a patch one by one, so that an error has a line.
func (n *node) apply(f file, roots []*yaml.Node) {
	if !n.count(&n.usage, f, roots...) {
		return
	}
	before := n.Config
	for _, root := range roots {
		var value any
		if root.Decode(&value) == nil && value == nil || n.err != nil {
			continue
		}
		apply := configdiff.Apply
		if root.Kind == yaml.SequenceNode {
			apply = applyJSON
			if operations := n.operations(f, root); n.err == nil {
				n.markOperations(operations)
			} else {
				return
			}
		}
		f.text = n.encode(f.at(root.Line), root)
		patched, err := apply(n.Config, f.text)
		if err != nil {
			n.failf(f.at(root.Line), "cannot apply the patch to %s: %s", n.Hostname, n.cause(f, err))
			return
		}
		if n.Config = patched; root.Kind != yaml.SequenceNode {
			n.markPatch(root)
		}
		for _, document := range patched.Documents() {
			// talhelper drops an empty list, which newer Talos versions distinguish from none.
			if resolver, ok := document.(*network.ResolverConfigV1Alpha1); ok {
				if domains := &resolver.ResolverSearchDomains.SearchDomains; *domains != nil && len(*domains) == 0 {
					*domains = nil
					n.ignored(f.at(root.Line), "the empty searchDomains.domains")
				}
			}
		}
	}
	if f.secret {
		changes, err := configdiff.Between(before, n.Config)
		n.ok(f.name, err)
		n.Secret = append(n.Secret, changes...)
	}
}
