package talos

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/internal/sealed"
)

// setting is a value with the nearest key above it. Most settings keep that key when they move
// between Talos's documents.
type setting struct{ name, value string }

// encryptedValues are the values of a machine's encrypted patches, which messages must not quote.
type encryptedValues []setting

// encryptedValuesOf leaves out the ordinary values that a plain patch has too.
func encryptedValuesOf(patches []*loadedPatch) (values encryptedValues) {
	if !slices.ContainsFunc(patches, (*loadedPatch).isEncrypted) {
		return nil
	}
	plain := map[string]bool{}
	for _, patch := range patches {
		for _, s := range patch.settings() {
			if patch.sealed {
				values = append(values, s)
			} else {
				plain[s.value] = true
			}
		}
	}
	return slices.DeleteFunc(values, func(s setting) bool { return plain[s.value] && sealed.Secrets(s.name, s.value) == nil })
}

func (p *loadedPatch) isEncrypted() bool { return p.sealed }

// settings returns the values of a patch, and its networks and addresses also as Talos writes them.
func (p *loadedPatch) settings() (found []setting) {
	for _, document := range p.nodes {
		eachScalar(document, nil, func(keys []string, node *yaml.Node) {
			name := lastKey(keys)
			// These words occur in most of the validator's messages.
			if len(keys) == 1 && (name == "apiVersion" || name == "kind") {
				return
			}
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

// value hides a value that one of Ichor's messages quotes, if it comes from an encrypted patch.
// Otherwise it hides only the secrets in it.
func (e encryptedValues) value(value string) string {
	if len(e) == 0 || value == "" {
		return value
	}
	lower := strings.ToLower(value)
	for _, s := range e {
		if hasWords(strings.ToLower(s.value), lower) {
			return scrub.Hidden
		}
	}
	secrets := slices.DeleteFunc(secretsIn(e), func(secret string) bool { return !strings.Contains(value, secret) })
	// A message may shorten an ID.
	return word.ReplaceAllStringFunc(scrub.New(secrets...).String(value), func(found string) string {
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

// words is for a message of Talos that an encrypted patch causes. It can quote any fragment of a
// value, so every word that occurs in one is hidden.
func (e encryptedValues) words(text string) string {
	if len(e) == 0 {
		return text
	}
	const minWord = 3
	var all strings.Builder
	for _, s := range e {
		all.WriteString(strings.ToLower(s.value) + "\n")
	}
	return word.ReplaceAllStringFunc(text, func(found string) string {
		if len(found) >= minWord && strings.Contains(all.String(), strings.ToLower(found)) {
			return scrub.Hidden
		}
		return found
	})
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
