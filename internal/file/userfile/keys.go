package userfile

import (
	"regexp"

	"go.yaml.in/yaml/v4"
)

// HiddenKeyAdvice is part of each message that leaves out a key because of [MayBeValue].
const HiddenKeyAdvice = "; the key is not shown because it may be part of a value; put a space after each colon, and quote any value that has a comma"

var fieldName = regexp.MustCompile(`^[\pL\pN_$./-]+$`)

// MayBeValue reports whether an unknown key may be part of a value, which no message may quote.
// YAML reads the ends of {password:secret} and {password: se,cret} as keys without a value.
func MayBeValue(key string, hasValue bool) bool {
	return !hasValue || !fieldName.MatchString(key)
}

// HasValue reports whether the value of a key is anything but null.
func HasValue(value *yaml.Node) bool { return value.ShortTag() != "!!null" }

// ValueKeys returns the keys below a node for which [MayBeValue] holds. It is for callers that
// get the name of an unknown key from a decoder.
func ValueKeys(n *yaml.Node) (keys []string) {
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && MayBeValue(n.Content[i-1].Value, HasValue(child)) {
			keys = append(keys, n.Content[i-1].Value)
		}
		keys = append(keys, ValueKeys(child)...)
	}
	return keys
}

// StrayKeys returns the keys below a node that stand alone in braces, without a colon or a value.
// They are almost always the end of a mistyped value.
func StrayKeys(n *yaml.Node) (keys []string) {
	for i, child := range n.Content {
		inBraces := n.Kind == yaml.MappingNode && n.Style&yaml.FlowStyle != 0
		if inBraces && i%2 == 1 && child.Value == "" && !HasValue(child) {
			keys = append(keys, n.Content[i-1].Value)
		}
		keys = append(keys, StrayKeys(child)...)
	}
	return keys
}
