package talhelper

import (
	"bytes"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/cmd/ichor/internal/author/importer"
	"ichor.maesh.dev/talos/machineconfig/configparse"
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
	n.manifests(n.list(n.own["extraManifests"]), importer.Machines)
	n.manifests(n.inherited("extraManifests", "overrideExtraManifests"), role)
}

// manifests applies the files of extraManifests, which are templates without variables.
func (n *node) manifests(entries []field, scope importer.Scope) {
	for _, f := range entries {
		original := n.open(f.at(), n.resolve(decode[string](n.reader, f)))
		p := patch{entry: f, scope: scope, original: original, result: n.template(original, n.Config)}
		p.roots = n.parse(p.result)
		n.apply(p.result, p.roots)
		n.keep(p)
	}
}

// patchAll applies a list of patches. data is the config that their templates see.
func (n *node) patchAll(entries []field, scope importer.Scope, data config.Provider) {
	for _, f := range entries {
		var p patch
		switch text := decode[string](n.reader, f); {
		case strings.HasPrefix(text, "@"):
			p = n.filePatch(n.open(f.at(), n.resolve(text)), data)
		case text != "" && !strings.ContainsAny(text, " \n[{"):
			// Talos reads a bare path itself, without templates or variables.
			original := n.open(f.at(), n.resolve(text))
			p = patch{original: original, result: original, roots: n.parse(original)}
		default:
			p = n.inlinePatch(f, text, data)
		}
		p.entry, p.scope = f, scope
		n.apply(p.result, p.roots)
		n.keep(p)
	}
}

// filePatch evaluates a file's template, and then its variables.
func (n *node) filePatch(original file, data config.Provider) patch {
	p := patch{original: original, result: n.template(original, data)}
	roots := n.parse(p.result)
	saved, substituted := commentsOf(roots), hasVariables(roots)
	p.roots = n.expand(p.result, roots)
	if !substituted {
		// The file also keeps its layout.
		p.result.text = bytes.ReplaceAll(p.result.text, []byte("$$"), []byte("$"))
		return p
	}
	p.result.text = n.encode(original.name, n.annotated(p.roots, saved, false)...)
	if n.tainted(&yaml.Node{Content: p.roots}) != nil {
		p.masked = n.encode(original.name, n.annotated(p.roots, saved, true)...)
	}
	return p
}

func hasVariables(roots []*yaml.Node) (found bool) {
	walk(&yaml.Node{Content: roots}, func(node *yaml.Node) {
		found = found || strings.Contains(strings.ReplaceAll(node.Value, "$$", ""), "$")
	})
	return found
}

// inlinePatch evaluates a patch of the talconfig, whose variables are already substituted.
func (n *node) inlinePatch(f field, text string, data config.Provider) patch {
	original, secret := f.inline(text), n.taintOf(f.node)
	original.secret = secret != nil && strings.Contains(text, "{{")
	p := patch{inline: true, original: original, result: n.template(original, data)}
	p.roots = n.parse(p.result)
	if secret != nil && !p.result.secret {
		n.taintDocuments(p.roots, *secret)
		p.masked = append([]byte{}, secret.masked...)
	}
	return p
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
			if explained := configparse.Explain(err); explained.Cause == configparse.UnknownKind {
				n.failf(f.at(root.Line), "%v", explained)
				return
			}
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
