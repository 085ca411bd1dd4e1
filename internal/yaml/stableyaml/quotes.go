// Package stableyaml keeps encoded YAML the same across library versions, for stored digests.
package stableyaml

import (
	"bytes"
	"errors"
	"io"
	"regexp"

	"go.yaml.in/yaml/v4"
)

// ambiguous is a string that YAML 1.1 would read as a boolean, a base-60 number or a merge key if it
// were plain. Versions of the encoder quote these differently.
const ambiguous = `([yYnN]|[yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF|<<|[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?)`

var (
	isAmbiguous  = regexp.MustCompile(`^` + ambiguous + `$`)
	singleQuoted = regexp.MustCompile(`'` + ambiguous + `'`)
	// spaceEndsLine matches the texts that some versions of the encoder write as a block, and others in quotes.
	spaceEndsLine = regexp.MustCompile(" ($|[\n\r\u0085\u2028\u2029])")
)

// Normalize rewrites an encoder's output in the form of config digests. It has double quotes around
// ambiguous strings, and around texts with a line that ends in a space.
func Normalize(text []byte) []byte {
	if !singleQuoted.Match(text) && !spaceEndsLine.Match(text) {
		return text
	}
	return restyle(text, yaml.DoubleQuotedStyle)
}

// NormalizeSingle is like [Normalize], but puts single quotes around ambiguous strings, as schematic IDs do.
func NormalizeSingle(text []byte) []byte { return restyle(text, yaml.SingleQuotedStyle) }

// restyle returns the text itself if it cannot be parsed.
func restyle(text []byte, ambiguousStyle yaml.Style) []byte {
	var documents [][]byte
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			return bytes.Join(documents, []byte("---\n"))
		}
		if err != nil {
			return text
		}
		setStyles(&document, ambiguousStyle)
		encoded, err := yaml.Marshal(&document)
		if err != nil {
			return text
		}
		documents = append(documents, encoded)
	}
}

func setStyles(node *yaml.Node, ambiguousStyle yaml.Style) {
	quoted := node.Style == yaml.SingleQuotedStyle || node.Style == yaml.DoubleQuotedStyle
	switch {
	case quoted && isAmbiguous.MatchString(node.Value):
		node.Style = ambiguousStyle
	case node.Style == yaml.LiteralStyle && spaceEndsLine.MatchString(node.Value):
		node.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range node.Content {
		setStyles(child, ambiguousStyle)
	}
}
