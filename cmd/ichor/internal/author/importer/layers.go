package importer

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
)

// Layer is a user's patch. It keeps its name, its comments and its place among the patches of its
// scope, so patches may extend and override each other.
type Layer struct {
	// Origin is the user's file, and Name the name to keep, without an extension. A layer
	// without a name is named after its first setting.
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
	// Whole is set if Text lacks the secret settings. It is encrypted in place of Text if Ichor refuses that.
	Whole []byte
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
	// afterRoles is set for a layer of all machines that must follow the patches of their roles.
	afterRoles bool
	// released are the changes that would override its settings. Its files omit those settings.
	released []change
}

// refuse moves a layer to its next form. A plain part may be invalid alone, so the whole patch is tried first.
func (l *layered) refuse(cause string) {
	joined := false
	for i, result := range l.results {
		if result.Whole != nil {
			l.results[i] = Applied{Layer: l.Layer, Text: result.Whole, Secret: true}
			joined = true
		}
	}
	if !joined {
		l.form++
		l.cause = cause
	}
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
		p.keepOrder()
		p.declareValues()
		remaining, refused, err := p.try(ctx)
		if err != nil {
			return err
		}
		if len(refused) == 0 && !p.releaseOverridden(remaining) {
			for i, m := range b.machines {
				m.changes = remaining[i]
			}
			p.report()
			return nil
		}
		for layer, cause := range refused {
			layer.refuse(cause)
		}
		p.undo()
	}
}

func (b *builder) collectLayers() (layers []*layered) {
	known := map[*Layer]*layered{}
	for _, m := range b.machines {
		var ofRole []*patchText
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
			// talhelper applies the patches of all machines last, and Ichor applies them first.
			if layer.Scope == All && overlapsAny(applied.Text, ofRole) {
				layer.afterRoles = true
			}
			if layer.afterRoles || layer.Scope == Scope(m.role()) {
				ofRole = append(ofRole, parsePatchText(applied.Text))
			}
		}
	}
	var first, last []*layered
	for _, layer := range layers {
		if layer.afterRoles {
			last = append(last, layer)
		} else {
			first = append(first, layer)
		}
	}
	return append(first, last...)
}

// overlapsAny reports whether a patch has a field in common with any of some others.
func overlapsAny(text []byte, others []*patchText) bool {
	if len(others) == 0 {
		return false
	}
	fields := parsePatchText(text).fields()
	return slices.ContainsFunc(others, func(other *patchText) bool { return slices.ContainsFunc(fields, other.touches) })
}

// nameOf returns the name of a layer's file.
func (b *builder) nameOf(layer *layered, text *patchText) string {
	if layer.Name != "" && !b.Secrets.In(layer.Name) {
		return layer.Name
	}
	if fields := text.fields(); len(fields) > 0 {
		return topic(change{Change: fields[0]})
	}
	return "patch"
}

var (
	extensions  = regexp.MustCompile(`(\.sops)?\.ya?ml(\.tpl)?$`)
	unsafeRunes = regexp.MustCompile(`[^\w./-]+|(^|/)\.+`)
)

// LayerName converts the relative path of a user's file to a [Layer.Name].
func LayerName(file string) string {
	return unsafeRunes.ReplaceAllString(extensions.ReplaceAllString(filepath.ToSlash(file), ""), "-")
}

// holdsSecret reports whether a patch that the user keeps in plain text must be encrypted anyway.
func (b *builder) holdsSecret(m *machine, text []byte) bool {
	return LooksSecret(text) || b.Secrets.In(string(text)) || slices.ContainsFunc(m.redacted, parsePatchText(text).touches)
}
