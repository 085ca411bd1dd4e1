package render

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema/plainvalues"
)

// setting is a value with the nearest key above it. Most settings keep that key when they move
// between Talos's documents.
type setting struct{ name, value string }

// encryptedValues are the values of a machine's encrypted patches, which messages must not quote.
type encryptedValues struct {
	settings []setting
	// public returns the values of the machine's plain files and defaults. Most renderings never need them.
	public func() *plainvalues.Values
}

// encryptedValuesOf leaves out the ordinary values that a plain patch has too.
func (r *renderer) encryptedValuesOf(patches []*loadedPatch) encryptedValues {
	if !slices.ContainsFunc(patches, (*loadedPatch).isEncrypted) {
		return encryptedValues{}
	}
	var values []setting
	var texts [][]byte
	plain := map[string]bool{}
	for _, patch := range patches {
		if patch.sealed {
			values = append(values, patch.settings()...)
			continue
		}
		texts = append(texts, patch.text)
		for _, s := range patch.settings() {
			plain[s.value] = true
		}
	}
	values = slices.DeleteFunc(values, func(s setting) bool { return plain[s.value] && sealed.Secrets(s.name, s.value) == nil })
	bare := r.bare()
	return encryptedValues{values, sync.OnceValue(func() *plainvalues.Values {
		public := bare.publicValues(nil)
		for _, text := range texts {
			public.AddPatch(text)
		}
		return public
	})}
}

// publicValues returns those of the machine and its cluster. If read is nil, it skips the patches in files.
func (r *renderer) publicValues(read plainvalues.Reader) *plainvalues.Values {
	public := plainvalues.New()
	public.AddCluster(r.cluster, read)
	public.AddMachine(r.machine, read)
	return public
}

// isHeader reports whether keys lead to a document's type, whose words occur in most of the validator's messages.
func isHeader(keys []string) bool {
	return len(keys) == 1 && (keys[0] == "apiVersion" || keys[0] == "kind")
}

func (p *loadedPatch) isEncrypted() bool { return p.sealed }

// settings returns the values of a patch, and its networks and addresses also as Talos writes them.
func (p *loadedPatch) settings() (found []setting) {
	for _, document := range p.nodes {
		for _, key := range userfile.StrayKeys(document) {
			found = append(found, setting{sealed.KeyName, key})
		}
		eachScalar(document, nil, func(keys []string, node *yaml.Node) {
			if isHeader(keys) {
				return
			}
			name := lastKey(keys)
			found = append(found, setting{name, node.Value})
			if written := canonicalAddress(node.Value); written != node.Value {
				found = append(found, setting{name, written})
			}
		})
	}
	return found
}

// canonicalAddress returns any other value than an IPv6 address or network unchanged.
func canonicalAddress(value string) string {
	if !strings.Contains(value, ":") {
		return value
	}
	if network, err := netip.ParsePrefix(value); err == nil {
		return network.String()
	}
	if address, err := netip.ParseAddr(value); err == nil {
		return address.String()
	}
	return value
}

// value hides a value that one of Ichor's messages quotes, if only an encrypted patch has it.
// Otherwise it hides only the secrets in it.
func (e encryptedValues) value(value string) string {
	if len(e.settings) == 0 || value == "" {
		return value
	}
	hidden := e.hideIn(value, scrub.New())
	if hidden == value {
		return value
	}
	if e.public().Has(value) {
		return value
	}
	scrubber := scrub.New()
	scrubber.SetPublic("machine", e.public().List())
	return e.hideIn(value, scrubber)
}

// hideIn is value with the public values of a scrubber.
func (e encryptedValues) hideIn(value string, scrubber *scrub.Scrubber) string {
	lower := strings.ToLower(value)
	for _, s := range e.settings {
		if hasWords(strings.ToLower(s.value), lower) {
			return scrub.Hidden
		}
	}
	scrubber.AddPrivate(slices.DeleteFunc(secretsIn(e.settings), func(secret string) bool { return !strings.Contains(value, secret) })...)
	// A message may shorten an ID.
	return word.ReplaceAllStringFunc(scrubber.String(value), func(found string) string {
		if len(found) < scrub.MinLength || sealed.IsOrdinary(found) {
			return found
		}
		return e.words(found)
	})
}

// hasWords reports whether a text has a part that neither starts nor ends inside a word.
func hasWords(text, part string) bool {
	if !strings.Contains(text, part) {
		return false
	}
	spaced := func(s string) string { return " " + strings.Join(word.FindAllString(s, -1), " ") + " " }
	return strings.Contains(spaced(text), spaced(part))
}

// words is for a message of Talos that an encrypted patch causes. It hides every suspect.
func (e encryptedValues) words(text string) string {
	suspects := e.suspectsIn(text)
	return word.ReplaceAllStringFunc(text, func(found string) string {
		if slices.Contains(suspects, strings.ToLower(found)) {
			return scrub.Hidden
		}
		return found
	})
}

// suspectsIn returns, in lower case, the words of a text that occur in a value which is not public.
func (e encryptedValues) suspectsIn(text string) (suspects []string) {
	const minWord = 3
	words := slices.DeleteFunc(word.FindAllString(strings.ToLower(text), -1), func(found string) bool { return len(found) < minWord })
	slices.Sort(words)
	words = slices.Compact(words)
	for _, s := range e.settings {
		lower := strings.ToLower(s.value)
		found := xslices.Filter(words, func(w string) bool { return strings.Contains(lower, w) })
		if len(found) > 0 && !e.public().Has(s.value) {
			suspects = append(suspects, found...)
		}
	}
	slices.Sort(suspects)
	return slices.Compact(suspects)
}

var word = regexp.MustCompile(`[\pL\pN]+`)

// yamlID names a document as documentID does.
func yamlID(root *yaml.Node) string {
	kind := kindOf(root)
	if kind == "" {
		return ""
	}
	if name := lookUp(root, []string{"name"}); name != nil && name.Kind == yaml.ScalarNode {
		return kind + "/" + name.Value
	}
	return kind
}
