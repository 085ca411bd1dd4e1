package importer

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// Layer is a patch file of a tool that applies patches in Ichor's order: all, role, machine.
// Unlike a [PatchFile], it keeps its place in that order, so files may extend and override each other.
type Layer struct {
	// Origin is the user's file, and Name the name to keep, without an extension.
	Origin, Name string
	Scope        Scope
	// Parts are a template, rewritten with expressions. They are nil if that is not possible.
	Parts []Part
	// Template is set if the file's text differs from its result.
	Template bool
	// PerNode is set if the result depends on the node, so that it may not suit a machine added later.
	PerNode bool
}

// Part is a patch with an optional condition.
type Part struct {
	Text []byte
	When string
}

// Applied is a layer's result for one node.
type Applied struct {
	*Layer
	Text   []byte
	Secret bool
}

// form is how a layer is written. A layer that Ichor refuses moves to the next form.
type form int

const (
	withExpressions form = iota
	asResult
	omitted
)

// layered is a layer with the machines that it applies to.
type layered struct {
	*Layer
	users   []*machine
	results []Applied
	form    form
	// cause is why the layer is omitted.
	cause string
}

// placement is one attempt to write the layers.
type placement struct {
	*builder
	// owners and texts are by file name.
	owners map[string]*layered
	texts  map[string]*patchText
	// moved are the settings that were removed from patches because fields declare them.
	moved map[string]bool
	// read are the keys of the values that expressions read.
	read  map[string]bool
	notes []string
}

func (s *Source) hasLayers() bool {
	return slices.ContainsFunc(s.Nodes, func(n *Node) bool { return len(n.Layers) > 0 })
}

// keepLayers writes the users' files, and leaves in each machine's changes what they do not explain.
func (b *builder) keepLayers(ctx context.Context) error {
	layers := b.collectLayers()
	for {
		p := &placement{builder: b, owners: map[string]*layered{}, texts: map[string]*patchText{}, moved: map[string]bool{}, read: map[string]bool{}}
		for _, layer := range layers {
			p.place(layer)
		}
		p.declareValues()
		remaining, refused, err := p.try(ctx)
		if err != nil {
			return err
		}
		if len(refused) == 0 {
			for i, m := range b.machines {
				m.changes = remaining[i]
			}
			p.report()
			return nil
		}
		for layer, cause := range refused {
			layer.form, layer.cause = layer.form+1, cause
		}
		p.undo()
	}
}

func (b *builder) collectLayers() (layers []*layered) {
	known := map[*Layer]*layered{}
	for _, m := range b.machines {
		for _, applied := range m.Layers {
			layer := known[applied.Layer]
			if layer == nil {
				layer = &layered{Layer: applied.Layer}
				if layer.Parts == nil || slices.ContainsFunc(layer.Parts, func(part Part) bool { return LooksSecret(part.Text) }) {
					layer.form = asResult
				}
				known[applied.Layer], layers = layer, append(layers, layer)
			}
			applied.Secret = applied.Secret || b.holdsSecret(m, applied.Text)
			if applied.Secret {
				layer.form = asResult
			}
			layer.users, layer.results = append(layer.users, m), append(layer.results, applied)
		}
	}
	return layers
}

// holdsSecret reports whether a patch that the user keeps in plain text must be encrypted anyway.
func (b *builder) holdsSecret(m *machine, text []byte) bool {
	return LooksSecret(text) || b.Secrets.In(string(text)) || slices.ContainsFunc(m.redacted, parsePatchText(text).touches)
}

func (p *placement) place(layer *layered) {
	switch layer.form {
	case omitted:
		p.notes = append(p.notes, fmt.Sprintf("%s: generated patches replace this file, because Ichor cannot apply it: %s", layer.Origin, layer.cause))
	case withExpressions:
		for _, part := range layer.Parts {
			p.write(layer, layer.Scope, layer.users, part, false)
		}
	case asResult:
		if p.placeResults(layer) && layer.Template {
			note := layer.Origin + ": the template is replaced by its current result"
			if slices.ContainsFunc(layer.results, func(result Applied) bool { return result.Secret }) {
				note += ", which is encrypted because it contains a secret"
			}
			p.notes = append(p.notes, note)
		}
	}
}

// placeResults writes a layer's result once, or once per role, or else once per machine.
func (p *placement) placeResults(layer *layered) (written bool) {
	for _, byRole := range []bool{false, layer.Scope == All} {
		results, users, shared := map[Scope]Applied{}, map[Scope][]*machine{}, true
		for i, m := range layer.users {
			scope, result := layer.Scope, layer.results[i]
			if byRole {
				scope = Scope(m.role())
			}
			previous, seen := results[scope]
			shared = shared && (!seen || bytes.Equal(previous.Text, result.Text))
			result.Secret = result.Secret || previous.Secret
			results[scope], users[scope] = result, append(users[scope], m)
		}
		for _, machines := range users {
			// A sole worker's address must not become that of every worker added later.
			shared = shared && (!layer.PerNode || len(machines) > 1)
		}
		if shared {
			for _, scope := range slices.Sorted(maps.Keys(users)) {
				written = p.write(layer, scope, users[scope], Part{Text: results[scope].Text}, results[scope].Secret) || written
			}
			return written
		}
	}
	for i, m := range layer.users {
		written = p.write(layer, Machines, []*machine{m}, Part{Text: layer.results[i].Text}, layer.results[i].Secret) || written
	}
	return written
}

// covers reports whether the users are all machines of a shared scope.
func (b *builder) covers(scope Scope, users []*machine) bool {
	return scope == All && len(users) == len(b.machines) || len(users) == b.roles[schema.Role(scope)]
}

var valueReference = regexp.MustCompile(`\bvalues\.(\w+)`)

// write adds a part and lists it for its users. It reports whether anything was left to write.
func (p *placement) write(layer *layered, scope Scope, users []*machine, part Part, secret bool) bool {
	if scope != Machines && !p.covers(scope, users) {
		scope = Machines
	}
	name, extension := layer.Name, ".yaml"
	if scope == Machines && len(users) == 1 {
		name = path.Join(users[0].object.Metadata.Name, name)
	}
	if secret {
		extension = ".age"
	}
	parsed := parsePatchText(part.Text)
	removed := parsed.removeDeclared(users)
	for _, field := range removed {
		p.moved[field] = true
	}
	if len(parsed.orphans) > 0 && !secret {
		header := &p.header
		if scope == Machines && len(users) == 1 {
			header = &users[0].header
		}
		*header += fmt.Sprintf("# From the patch %s, which set %s:\n%s\n\n", layer.Name, strings.Join(removed, ", "), strings.Join(parsed.orphans, "\n"))
	}
	files := parsed.files()
	for _, text := range files {
		file := p.addPatch(scope, name+extension, text)
		p.owners[file], p.texts[file] = layer, parsed
		patch := schema.Patch{File: file, When: part.When, Expand: layer.form == withExpressions && strings.Contains(string(text), "${{")}
		expressions := part.When
		if patch.Expand {
			expressions += " " + string(text)
		}
		for _, match := range valueReference.FindAllStringSubmatch(expressions, -1) {
			p.read[match[1]] = true
		}
		for i, m := range users {
			if i == 0 || scope == Machines {
				p.list(scope, m, patch)
			}
		}
	}
	return len(files) > 0
}

// declareValues declares the values that expressions read. Any other would look like a setting but have no effect.
func (p *placement) declareValues() {
	used := func(values map[string]any) map[string]any {
		values = maps.Clone(values)
		maps.DeleteFunc(values, func(key string, _ any) bool { return !p.read[key] })
		return values
	}
	p.cluster.Spec.Values = used(p.Values)
	for _, m := range p.machines {
		m.object.Spec.Values = used(m.Values)
	}
}

// try renders every machine. It returns what is left to change, or the layers that Ichor refuses.
func (p *placement) try(ctx context.Context) (remaining [][]change, refused map[*layered]string, err error) {
	refused = map[*layered]string{}
	options := talos.RenderOptions{Platform: "cloud", Read: func(_ string, ref schema.FileRef) (string, []byte, error) {
		name := strings.TrimPrefix(ref.File, "../")
		return name + ".yaml", p.files[name], nil // The files are not encrypted yet.
	}}
	for _, m := range p.machines {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		rendered, err := p.renderUnfinished(m, options)
		if err != nil {
			failed, _ := errors.AsType[*talos.RenderError](err)
			layer, cause := p.owners[strings.TrimSuffix(failed.File, ".yaml")], failed.Message
			if slices.ContainsFunc(p.patchesOf(m), func(patch schema.Patch) bool { return path.Ext(patch.File) == ".age" }) {
				cause = "the cause is hidden, because it may quote a secret"
			}
			if layer == nil {
				return nil, nil, errors.New(cause)
			}
			refused[layer] = cmp.Or(refused[layer], cause)
		} else if len(refused) == 0 {
			changes, err := p.unexplained(m, rendered)
			if err != nil {
				return nil, nil, err
			}
			remaining = append(remaining, changes)
		}
	}
	return remaining, refused, nil
}

func (p *placement) patchesOf(m *machine) []schema.Patch {
	return slices.Concat(p.cluster.Spec.Patches.All, p.narrowPatches(m))
}

// narrowPatches returns the patches of a machine's role, and its own.
func (p *placement) narrowPatches(m *machine) []schema.Patch {
	if m.role() == schema.RoleControlPlane {
		return slices.Concat(p.cluster.Spec.Patches.ControlPlane, m.object.Spec.Patches)
	}
	return slices.Concat(p.cluster.Spec.Patches.Worker, m.object.Spec.Patches)
}

// unexplained returns the changes that lead from a rendering to the machine's config.
func (p *placement) unexplained(m *machine, rendered *talos.Rendered) (changes []change, err error) {
	from, err := m.tree(rendered.Config)
	if err != nil {
		return nil, err
	}
	to, err := m.tree(m.Config)
	later := p.narrowPatches(m)
	for _, c := range withDiskSelector(configdiff.Diff(from, to), to) {
		next := change{Change: c, key: c.Key(), secret: p.isSecret(m, c)}
		// A shared patch would come before the files whose effect it must correct.
		next.own = slices.ContainsFunc(later, func(patch schema.Patch) bool { return p.texts[strings.TrimPrefix(patch.File, "../")].touches(c) })
		if next.own {
			next.key += m.object.Metadata.Name
		}
		changes = append(changes, next)
	}
	bindOrdered(changes)
	return changes, err
}

func (p *placement) undo() {
	for name := range p.owners {
		delete(p.files, name)
	}
	p.cluster.Spec.Patches, p.header = schema.PatchesSpec{}, ""
	for _, m := range p.machines {
		m.object.Spec.Patches, m.header = nil, ""
	}
}

func (p *placement) report() {
	p.Notes = append(p.Notes, p.notes...)
	if len(p.moved) > 0 {
		p.Notef("cluster.yaml and machines/ now declare these settings, so they were removed from the patches: %s",
			strings.Join(slices.Sorted(maps.Keys(p.moved)), ", "))
	}
	fields := map[string]bool{}
	for _, m := range p.machines {
		for _, c := range m.changes {
			if !c.secret {
				fields[c.Field()] = true
			}
		}
	}
	if len(fields) > 0 {
		p.Notef("generated patches set what your patch files do not explain: %s", strings.Join(slices.Sorted(maps.Keys(fields)), ", "))
	}
}
