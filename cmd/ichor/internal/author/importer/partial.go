package importer

import (
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// Partial is a patch of which some values are not known.
type Partial struct {
	// Text and Other are its results for different guesses of the unknown inputs.
	Text, Other []byte
	// Unknown matches the text that stands for an unknown value.
	Unknown *regexp.Regexp
}

// KnownPart returns a patch without its unknown settings, and their names. A list is one setting,
// and so is a document that is not valid without them. The patch is nil if nothing is left.
func (d *Defaults) KnownPart(n *Node, partial Partial) (patch []byte, removed []string) {
	text, other := parsePatchText(partial.Text), parsePatchText(partial.Other)
	base, err := d.generate(n, Known{})
	if text.invalid || other.invalid || err != nil {
		return nil, nil
	}
	var kept []*yaml.Node
	for _, document := range text.documents {
		id, root := documentID(document), document.Content[0]
		counterpart := other.take(id)
		if counterpart == nil || root.Kind != yaml.MappingNode {
			continue
		}
		partial.pruneComments(document)
		before := len(text.orphans)
		fields := partial.prune(text, configdiff.Change{Document: id}, root, counterpart)
		removed = append(removed, fields...)
		if len(fields) == 0 || documentID(document) == id && standsAlone(base, document) {
			kept = append(kept, document)
		} else {
			text.orphans = slices.Insert(text.orphans, before, commentsOf(document)...)
		}
	}
	removed = slices.DeleteFunc(removed, func(field string) bool { return field == "" || partial.Unknown.MatchString(field) })
	patch, err = configdiff.Encode(kept...)
	if len(kept) == 0 || err != nil || parsePatchText(patch).invalid { // An alias may have lost its anchor.
		return nil, removed
	}
	return []byte(strings.Join(append(text.orphans, string(patch)), "\n")), removed
}

// pruneComments removes the comment lines that have an unknown value.
func (p Partial) pruneComments(node *yaml.Node) {
	for _, comment := range []*string{&node.HeadComment, &node.LineComment, &node.FootComment} {
		*comment = strings.Join(slices.DeleteFunc(strings.Split(*comment, "\n"), p.Unknown.MatchString), "\n")
	}
	for _, child := range node.Content {
		p.pruneComments(child)
	}
}

// take removes the first document with an ID, and returns its root or nil.
func (t *patchText) take(id configdiff.Document) *yaml.Node {
	i := slices.IndexFunc(t.documents, func(document *yaml.Node) bool { return documentID(document) == id })
	if i < 0 {
		return nil
	}
	root := t.documents[i].Content[0]
	t.documents = slices.Delete(t.documents, i, i+1)
	return root
}

// prune removes the unknown entries of a mapping, keeps their comments as orphans of the text, and
// returns their fields.
func (p Partial) prune(text *patchText, at configdiff.Change, mapping, other *yaml.Node) (removed []string) {
	var kept []*yaml.Node
	for pair := range slices.Chunk(mapping.Content, 2) {
		key, value := pair[0], pair[1]
		field, counterpart := at.Below(key.Value), yamlnode.Child(other, key.Value)
		known, before := false, len(text.orphans)
		switch {
		case p.Unknown.MatchString(key.Value):
			removed = append(removed, at.Field())
		case value.Kind == yaml.MappingNode && len(value.Content) > 0:
			removed = append(removed, p.prune(text, field, value, counterpart)...)
			known = len(value.Content) > 0
		case p.isKnown(value, counterpart):
			known = true
		default:
			removed = append(removed, field.Field())
		}
		if known {
			kept = append(kept, pair...)
		} else {
			text.orphans = slices.Insert(text.orphans, before, commentsOf(pair...)...)
		}
	}
	mapping.Content = kept
	return removed
}

// isKnown reports whether a value is the same for both guesses. A null is what an omitted block leaves.
func (p Partial) isKnown(value, other *yaml.Node) bool {
	one, two := configdiff.Change{Value: yamlnode.Resolve(value)}, configdiff.Change{Value: yamlnode.Resolve(other)}
	return value.ShortTag() != "!!null" && one.Key() == two.Key() && !slices.ContainsFunc(one.Scalars(), p.Unknown.MatchString)
}

// identityLength returns the number of keys and values that only identify a document.
func identityLength(id configdiff.Document) int {
	return 2 * len(slices.DeleteFunc([]string{id.APIVersion, id.Kind, id.Name}, func(part string) bool { return part == "" }))
}

// standsAlone reports whether a document has settings, and is valid when it is merged into base.
// Validation without an identity sees it that way.
func standsAlone(base config.Provider, document *yaml.Node) bool {
	id := documentID(document)
	text, err := configdiff.Encode(document)
	if err != nil || len(document.Content[0].Content) <= identityLength(id) {
		return false
	}
	merged, err := configdiff.Apply(base, text)
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(merged.Documents(), func(d coreconfig.Document) bool {
		validator, ok := d.(coreconfig.Validator)
		if !ok || d.Kind() != id.Kind {
			return false
		}
		_, err := validator.Validate(anyPlatform{}, validation.WithLocal())
		return err != nil
	})
}

// anyPlatform is a [validation.RuntimeMode] without requirements.
type anyPlatform struct{}

func (anyPlatform) String() string        { return "cloud" }
func (anyPlatform) RequiresInstall() bool { return false }
func (anyPlatform) InContainer() bool     { return false }
