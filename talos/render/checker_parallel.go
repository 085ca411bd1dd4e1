package render

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// parallelForms are the old fields that stay valid at every contract, with the documents that can
// hold the same settings. A deletion in one form does not reach the other.
var parallelForms = []struct {
	field string
	kinds []string
}{
	{"machine.sysctls", []string{"SysctlConfig"}},
	{"machine.sysfs", []string{"SysfsConfig"}},
	{"machine.kernel", []string{"KernelModuleConfig"}},
	{"machine.time", []string{"TimeSyncConfig"}},
	{"machine.env", []string{"EnvironmentConfig"}},
	{"machine.udev", []string{"UdevRulesConfig"}},
	{"machine.pods", []string{"KubeStaticPodConfig"}},
	{"machine.files", []string{"EtcFileConfig", "CRICustomizationConfig"}},
	{"machine.baseRuntimeSpecOverrides", []string{"CRIBaseRuntimeSpecConfig"}},
	{"machine.registries", []string{"RegistryMirrorConfig", "RegistryAuthConfig", "RegistryTLSConfig"}},
	{"machine.network.extraHostEntries", []string{"StaticHostConfig"}},
	{"machine.network.kubespan", []string{"KubeSpanConfig"}},
	{"cluster.inlineManifests", []string{"KubeInlineManifestConfig"}},
	{"cluster.extraManifests", []string{"KubeExternalManifestConfig"}},
}

// deletionsInOtherForm reports the deletions of old fields whose settings exist only as documents.
func (r *renderer) deletionsInOtherForm() (found []*Error) {
	deleted := deletedDocuments(r.applied)
	var earlier []*yaml.Node
	for _, patch := range r.applied {
		for _, document := range patch.nodes {
			root := content(document)
			if root == nil || deleted[yamlID(root)] {
				continue
			}
			if kindOf(root) == "" && len(found) < maxLint {
				found = append(found, patch.deletionsInOtherForm(root, earlier)...)
			}
			earlier = append(earlier, root)
		}
	}
	return found
}

func (p *loadedPatch) deletionsInOtherForm(root *yaml.Node, earlier []*yaml.Node) (found []*Error) {
	for _, form := range parallelForms {
		path := strings.Split(form.field, ".")
		value := yamlnode.Child(root, path...)
		if !hasDeletion(value) {
			continue
		}
		inOldForm := slices.ContainsFunc(earlier, func(other *yaml.Node) bool { return yamlnode.Child(other, path...) != nil })
		n := slices.IndexFunc(earlier, func(other *yaml.Node) bool { return slices.Contains(form.kinds, kindOf(other)) })
		if inOldForm || n < 0 {
			continue
		}
		found = append(found, &Error{Position: p.position(spotOf(value)), Message: fmt.Sprintf(
			"deleting %s has no effect on the %s of an earlier patch; remove this deletion, and delete the setting in that document",
			form.field, kindOf(earlier[n]))})
	}
	return found
}
