package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/kuberelease"
)

// removals reports the settings with which a Kubernetes component does not start, and the components
// whose version the list of removals does not cover.
func (r *renderer) removals(rendered *Rendered) (removed, unchecked []*Error) {
	for _, c := range kuberelease.Components(rendered.Config) {
		version := cmp.Or(imagename.ReleaseOf(rendered.Desired.Of(Component(c.Name))), r.cluster.Spec.KubernetesVersion)
		if !kuberelease.Known(version) {
			unchecked = append(unchecked, &Error{Position: positionOf(r.cluster.Source, "spec.kubernetesVersion"), Message: fmt.Sprintf(
				"this ichor has no list of removals for %s %s; compare its flags and feature gates with the release notes", c.Name, r.hidden.value(version))})
		}
		for _, removal := range c.Removals(version) {
			// The message omits the version, so that a finding in the base is recognized after a patch release.
			removed = append(removed, &Error{Position: r.mention(removal.Name), Message: fmt.Sprintf(
				"%s does not start with the %s, which Kubernetes %s removed; delete it from the patch", c.Name, removal.Setting, removal.Since)})
		}
	}
	return removed, unchecked
}

// mention finds the last patch that names a flag, feature gate or admission plugin.
func (r *renderer) mention(name string) schema.Position {
	for _, patch := range slices.Backward(r.applied) {
		var found *yaml.Node
		for _, document := range patch.nodes {
			eachScalar(document, nil, func(keys []string, value *yaml.Node) {
				words := strings.FieldsFunc(value.Value, func(c rune) bool { return strings.ContainsRune(",=: \n", c) })
				if slices.Contains(keys, name) || slices.Contains(keys, "extraArgs") && slices.Contains(words, name) {
					found = cmp.Or(found, value)
				}
			})
		}
		if found != nil {
			return patch.position(spotOf(found))
		}
	}
	return positionOf(r.cluster.Source, "spec.patches")
}
