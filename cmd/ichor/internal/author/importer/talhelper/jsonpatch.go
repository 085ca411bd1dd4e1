package talhelper

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	jsonpatch "github.com/evanphx/json-patch"
	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"go.yaml.in/yaml/v3"

	"ichor.maesh.dev/internal/yaml/yamllimit"
)

// A copy can double the size and the depth of a config, so the copies of a machine are limited.
const (
	maxCopies    = 20
	maxCopyBytes = 64 << 10
)

func init() { jsonpatch.AccumulatedCopySizeLimit = maxCopyBytes }

// operation is an entry of an RFC 6902 patch.
type operation struct{ Path, From, Value yaml.Node }

// operations reads a JSON patch and checks its limits.
func (n *node) operations(f file, root *yaml.Node) (list []operation) {
	if root.Decode(&list) != nil {
		n.failf(f.at(root.Line), "a JSON patch must be a list of operations")
	}
	for i := range list {
		o := &list[i]
		o.Path, o.From = *field{}.inner("", &o.Path).node, *field{}.inner("", &o.From).node
		if o.From.Kind != 0 {
			n.copies++
		}
		if n.copies > maxCopies {
			n.failf(f.at(o.Path.Line), "the machine's JSON patches copy or move more than %d times; write the values instead", maxCopies)
		}
		if strings.Count(o.Path.Value, "/") > yamllimit.MaxDepth {
			n.failf(f.at(o.Path.Line), "the path is more than %d levels deep; reduce the nesting", yamllimit.MaxDepth)
		}
	}
	return list
}

// applyJSON applies an RFC 6902 patch to the v1alpha1 document.
func applyJSON(provider config.Provider, text []byte) (config.Provider, error) {
	patch, err := configpatcher.LoadPatch(text)
	if err != nil {
		return nil, err
	}
	output, err := configpatcher.Apply(configpatcher.WithConfig(container.NewV1Alpha1(provider.RawV1Alpha1())), []configpatcher.Patch{patch})
	if err != nil && strings.Contains(err.Error(), "accumulated size increase") { // The machinery does not wrap the error.
		return nil, fmt.Errorf("it copies more than %d KiB; write the values instead", maxCopyBytes>>10)
	}
	if err != nil {
		return nil, err
	}
	patched, err := output.Config()
	if err != nil {
		// The cause may quote any part of the config.
		return nil, errors.New("the result has an unknown field or a value of the wrong type")
	}
	others := slices.DeleteFunc(slices.Clone(provider.Documents()), func(d coreconfig.Document) bool { return d.Kind() == v1alpha1.Version })
	return container.New(append(patched.Documents(), others...)...)
}
