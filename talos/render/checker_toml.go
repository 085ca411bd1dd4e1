package render

import (
	"errors"
	"fmt"

	"github.com/pelletier/go-toml/v2"
	"github.com/pelletier/go-toml/v2/unstable"
	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"

	"ichor.maesh.dev/talos/machineconfig/machinefiles"
)

// maxTOMLKeys limits a machine's containerd settings, because the decoder compares every pair of keys.
const maxTOMLKeys = 2_000

// containerdProblems reports the settings of containerd that are not TOML, or too many to decode.
func (r *renderer) containerdProblems(provider config.Provider) (found []*Error) {
	keys := 0
	for _, part := range provider.CRICustomizationConfigs() {
		report := func(message string) {
			path := ""
			if part.Name() == coreconfig.LegacyCRICustomizationConfigName {
				path = machinefiles.Containerd
			}
			found = append(found, &Error{Position: r.entryPosition(path, "CRICustomizationConfig/"+part.Name()), Message: message})
		}
		text := []byte(part.Content())
		keys += countTOMLKeys(text)
		if keys > maxTOMLKeys {
			report(fmt.Sprintf("containerd's settings have more than %d keys; keep only those that differ from the defaults", maxTOMLKeys))
			break
		}
		if where := tomlProblem(text); where != "" && len(found) < maxLint {
			report(fmt.Sprintf("containerd's settings are not valid TOML (%s); correct them, and put strings in quotes", where))
		}
	}
	return found
}

// tomlProblem says where a text is not TOML, or returns "". The decoder's own message can quote a secret.
func tomlProblem(text []byte) string {
	var parsed map[string]any
	err := toml.Unmarshal(text, &parsed)
	if err == nil {
		return ""
	}
	if failure, has := errors.AsType[*toml.DecodeError](err); has {
		line, column := failure.Position()
		return fmt.Sprintf("see line %d, column %d of the content", line, column)
	}
	return "a table or key is defined twice"
}

// countTOMLKeys counts in linear time, up to the first syntax error.
func countTOMLKeys(text []byte) (keys int) {
	var parser unstable.Parser
	parser.Reset(text)
	for parser.NextExpression() {
		keys += keysIn(parser.Expression())
	}
	return keys
}

// keysIn counts what the decoder tracks: each part of a dotted key, and each inline table or array.
func keysIn(node *unstable.Node) (keys int) {
	if node.Kind == unstable.Key || node.Kind == unstable.InlineTable || node.Kind == unstable.Array {
		keys++
	}
	for children := node.Children(); children.Next(); {
		keys += keysIn(children.Node())
	}
	return keys
}
