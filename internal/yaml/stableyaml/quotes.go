// Package stableyaml keeps encoded YAML the same across library versions, for stored digests.
package stableyaml

import (
	"bytes"
	"regexp"

	"go.yaml.in/yaml/v4"
)

// ambiguous matches the single-quoted strings that YAML 1.1 would read as a boolean, a base-60
// number or a merge key if they were plain. Versions of the encoder quote these differently.
var ambiguous = regexp.MustCompile(`'([yYnN]|[yY]es|YES|[nN]o|NO|[oO]n|ON|[oO]ff|OFF|<<|[-+]?\d[\d_]*(:[0-5]?\d)+(\.[\d_]*)?)'`)

// NormalizeQuotes puts double quotes around the ambiguous strings in an encoder's output.
func NormalizeQuotes(text []byte) []byte {
	if !ambiguous.Match(text) {
		return text
	}
	runes := bytes.Runes(text)
	starts := []int{0}
	for n, r := range runes {
		if r == '\n' || r == '\u0085' || r == '\u2028' || r == '\u2029' {
			starts = append(starts, n+1)
		}
	}
	// Only a parser can tell a scalar from the same characters inside another one.
	var visit func(*yaml.Node)
	visit = func(node *yaml.Node) {
		quoted := "'" + node.Value + "'"
		if node.Style == yaml.SingleQuotedStyle && ambiguous.FindString(quoted) == quoted && node.Line <= len(starts) {
			begin := starts[node.Line-1] + node.Column - 1
			if end := begin + len(quoted); end <= len(runes) && string(runes[begin:end]) == quoted {
				runes[begin], runes[end-1] = '"', '"'
			}
		}
		for _, child := range node.Content {
			visit(child)
		}
	}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		if decoder.Decode(&document) != nil {
			return []byte(string(runes))
		}
		visit(&document)
	}
}
