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

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
)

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

func (p *placement) noteOnce(note string) {
	p.notes = xslices.AppendNew(p.notes, note)
}

func (p *placement) place(layer *layered) {
	switch layer.form {
	case omitted:
		p.notes = append(p.notes, fmt.Sprintf("%s: generated patches replace this patch, because Ichor cannot apply it: %s", layer.Origin, layer.cause))
	case withExpressions:
		for _, part := range layer.Parts {
			p.write(layer, layer.Scope, layer.users, part, false)
		}
	case asResult:
		if p.placeResults(layer) && layer.Template {
			note := layer.Origin + ": the template is replaced by its current result"
			switch {
			case slices.ContainsFunc(layer.results, func(result Applied) bool { return result.Secret }):
				note += ", which is encrypted because it contains a secret"
			case slices.ContainsFunc(layer.results, func(result Applied) bool { return result.Whole != nil }):
				note += ", and an encrypted patch takes its secret settings"
			}
			p.notes = append(p.notes, note)
		}
	}
}

// placeResults writes a layer's result once, or once per role, or else for each machine.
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
	return p.placeByMachine(layer)
}

// placeByMachine writes a layer's result for each machine. Machines share an encrypted result if it is equal.
func (p *placement) placeByMachine(layer *layered) (written bool) {
	sharing := map[string][]*machine{}
	for i, result := range layer.results {
		if result.Secret {
			sharing[string(result.Text)] = append(sharing[string(result.Text)], layer.users[i])
		}
	}
	for i, result := range layer.results {
		users := layer.users[i : i+1]
		if result.Secret {
			users = sharing[string(result.Text)]
			delete(sharing, string(result.Text))
		}
		if len(users) > 0 {
			written = p.write(layer, Machines, users, Part{Text: result.Text}, result.Secret) || written
		}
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
	parsed := parsePatchText(part.Text)
	name, dir := p.nameOf(layer, parsed), ""
	if scope == Machines && len(users) == 1 {
		dir = users[0].object.Metadata.Name
	}
	removed := parsed.removeDeclared(users)
	for _, field := range removed {
		p.moved[field] = true
	}
	released := map[string]bool{}
	for _, c := range layer.released {
		if parsed.remove(c.Change) {
			released[c.describeField(secret)] = true
		}
	}
	if len(released) > 0 {
		removed = append(removed, sortedList(released))
		p.noteOnce(fmt.Sprintf("%s: %s is removed from this patch, because it would have no effect; generated patches keep the configs the same", layer.Origin, sortedList(released)))
	}
	if len(parsed.orphans) > 0 && !secret {
		header := &p.header
		if scope == Machines && len(users) == 1 {
			header = &users[0].header
		}
		*header += fmt.Sprintf("# From the patch %s, which set %s:\n%s\n\n", name, strings.Join(removed, ", "), strings.Join(parsed.orphans, "\n"))
	}
	files := parsed.files()
	for _, text := range files {
		file := p.addPatch(scope, path.Join(dir, name)+extension(secret), text)
		p.owners[file], p.texts[file] = layer, parsed
		patch := schema.Patch{File: file, When: part.When, Expand: layer.form == withExpressions && strings.Contains(string(text), "${{")}
		expressions := part.When
		if patch.Expand {
			expressions += " " + string(text)
		}
		for _, match := range valueReference.FindAllStringSubmatch(expressions, -1) {
			p.read[match[1]] = true
		}
		switch {
		case scope == Machines:
			for _, m := range users {
				p.list(scope, m, patch)
			}
		case scope == All && layer.afterRoles:
			p.list(ControlPlanes, nil, patch)
			p.list(Workers, nil, patch)
		default:
			p.list(scope, nil, patch)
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
	options := render.Options{Platform: "cloud", Read: func(_ string, ref schema.FileRef) (string, []byte, error) {
		name := strings.TrimPrefix(ref.File, "../")
		return name + ".yaml", p.files[name], nil // The files are not encrypted yet.
	}}
	for _, m := range p.machines {
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		rendered, err := p.renderUnfinished(m, options)
		if err != nil {
			failed, _ := errors.AsType[*render.Error](err)
			layer := p.owners[strings.TrimSuffix(failed.File, ".yaml")]
			if layer == nil {
				layer = p.failedCondition(m)
			}
			cause, _, _ := strings.Cut(failed.Message, "; run ") // The fleet will not have the file that the remedy is for.
			if slices.ContainsFunc(p.patchesOf(m), isEncrypted) {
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

// failedCondition returns the first layer whose condition cannot be evaluated for a machine, or nil.
// Its error is in no patch file, so each condition is tried alone.
func (p *placement) failedCondition(m *machine) *layered {
	bare := builder{Source: p.Source, cluster: p.cluster}
	bare.cluster.Spec.Patches = schema.PatchesSpec{}
	for _, patch := range p.patchesOf(m) {
		if patch.When == "" {
			continue
		}
		alone := *m
		alone.object.Spec.Patches = []schema.Patch{{When: patch.When, Inline: map[string]any{"machine": map[string]any{}}}}
		if _, err := bare.renderUnfinished(&alone, render.Options{Platform: "cloud"}); err != nil {
			return p.owners[fileOf(patch)]
		}
	}
	return nil
}

func isEncrypted(patch schema.Patch) bool { return path.Ext(patch.File) == encryptedExtension }

// fileOf returns the path of a listed patch in the cluster's directory.
func fileOf(patch schema.Patch) string { return strings.TrimPrefix(patch.File, "../") }

// touching returns the patches that may set the field of a change.
func (p *placement) touching(patches []schema.Patch, c configdiff.Change) []schema.Patch {
	return slices.DeleteFunc(patches, func(patch schema.Patch) bool { return !p.texts[fileOf(patch)].touches(c) })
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
func (p *placement) unexplained(m *machine, rendered *render.Rendered) (changes []change, err error) {
	from, err := m.tree(rendered.Config)
	if err != nil {
		return nil, err
	}
	to, err := m.tree(m.Config)
	if err != nil {
		return nil, err
	}
	for _, c := range m.diff(from, to) {
		next := change{Change: c, key: c.Key(), secret: p.isSecret(m, c)}
		// A shared patch would come before the files whose effect it must correct.
		next.own = len(p.touching(p.narrowPatches(m), c)) > 0
		if slices.ContainsFunc(p.touching(p.patchesOf(m), c), isEncrypted) {
			next.secret, next.secretPath = true, true
		}
		changes = append(changes, next)
	}
	bindOrdered(changes)
	return changes, nil
}

func (p *placement) undo() {
	for name := range p.owners {
		delete(p.files, name)
	}
	clear(p.encrypted)
	p.cluster.Spec.Patches, p.header = schema.PatchesSpec{}, ""
	for _, m := range p.machines {
		m.object.Spec.Patches, m.header = nil, ""
	}
}
