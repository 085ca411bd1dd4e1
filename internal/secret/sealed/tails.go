package sealed

import (
	"slices"

	"go.yaml.in/yaml/v4"
)

// MayHaveCutSecret reports whether a key of a mapping may be the end of a secret beside it. YAML reads
// {password: se,cr: et} as two entries. reencoded is set if the mapping has lost its style and its order.
func MayHaveCutSecret(mapping *yaml.Node, reencoded bool) bool {
	if !reencoded && mapping.Style&yaml.FlowStyle == 0 {
		return false
	}
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[1].Kind == yaml.ScalarNode && SuggestsSecret(pair[0].Value) {
			return true
		}
	}
	return false
}
