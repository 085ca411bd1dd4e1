package configdiff

import (
	"bytes"
	"errors"
	"maps"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// Removals returns the patch that must be applied before [Values]. It may be empty.
func Removals(changes []Change) ([]byte, error) {
	var removals []Change
	for _, c := range changes {
		if c.Remove {
			path := append(append([]string{}, c.Path...), "$patch")
			removals = append(removals, Change{Document: c.Document, Path: path, Value: scalar("delete")})
		}
	}
	return Values(removals)
}

// Values returns the patch that sets the new values. It may be empty.
func Values(changes []Change) ([]byte, error) {
	var documents []*yaml.Node
	roots := map[Document]*yaml.Node{}
	for _, c := range changes {
		if c.Value == nil {
			continue
		}
		if len(c.Path) == 0 {
			documents = append(documents, c.Value)
			continue
		}
		node := roots[c.Document]
		if node == nil {
			node = mapping("apiVersion", c.Document.APIVersion, "kind", c.Document.Kind, "name", c.Document.Name)
			roots[c.Document], documents = node, append(documents, node)
		}
		last := len(c.Path) - 1
		for _, key := range c.Path[:last] {
			if yamlnode.Child(node, key) == nil {
				node.Content = append(node.Content, scalar(key), mapping())
			}
			node = yamlnode.Child(node, key)
		}
		node.Content = append(node.Content, scalar(c.Path[last]), c.Value)
	}
	return Encode(documents...)
}

// Encode writes YAML documents with an indent of two spaces.
func Encode(documents ...*yaml.Node) ([]byte, error) {
	if len(documents) == 0 {
		return nil, nil
	}
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	for _, document := range documents {
		if err := encoder.Encode(document); err != nil {
			return nil, err
		}
	}
	err := encoder.Close()
	return out.Bytes(), err
}

// Apply merges a strategic-merge patch into a copy of a config. Errors may quote the patch.
func Apply(provider config.Provider, patch []byte) (patched config.Provider, err error) {
	defer func() {
		if recover() != nil {
			err = errors.New("cannot merge the patch; look for null and empty entries")
		}
	}()
	loaded, err := configloader.NewFromBytes(patch, configloader.WithAllowPatchDelete())
	if errors.Is(err, configloader.ErrNoConfig) {
		return provider, nil
	}
	if err != nil {
		return nil, err
	}
	provider = provider.Clone()
	if main := provider.RawV1Alpha1(); main != nil && main.MachineConfig != nil {
		// The machinery's deep copy omits this map.
		//lint:ignore SA1019 Configs before contract v1.14 use these fields.
		main.MachineConfig.MachineNodeAnnotations = maps.Clone(main.MachineConfig.MachineNodeAnnotations)
	}
	return configpatcher.StrategicMerge(provider, configpatcher.NewStrategicMergePatch(loaded))
}
