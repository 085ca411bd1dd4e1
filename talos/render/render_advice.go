package render

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Talos's validator describes the merged config, often by a generated field that the user never
// wrote. The functions here name the line of the patch, and the edit. They quote no value.

const useSpecHostname = "set spec.hostname of the TalosMachine instead"

// clashes are the validator's complaints that one field of a patch causes. The first match counts.
var clashes = []struct{ complaint, kind, field, message string }{
	{"extraKernelArgs and install.grubUseUKICmdline", "", "machine.install.extraKernelArgs",
		"the machine takes its kernel arguments from its image; move machine.install.extraKernelArgs to " +
			"customization.extraKernelArgs of a schematic, and " + schematic.Declare},
	{"etcd config is already set", "EtcdMemberConfig", "kind",
		"the config has etcd's settings in cluster.etcd; set them there, or first raise the contract to v1.15 with 'ichor migrate'"},
	{"static hostname is already set", "", "machine.network.hostname",
		"static hostname is already set in v1alpha1 config, beside a HostnameConfig; remove machine.network.hostname, and " + useSpecHostname},
	{"stable hostname is already set", "", "machine.features.stableHostname",
		"stable hostname is already set in v1alpha1 config, beside a HostnameConfig; remove machine.features.stableHostname, " +
			"which is the default without spec.hostname"},
	{"hostname is already set", network.HostnameKind, "kind",
		"the contract generates the hostname settings in the v1alpha1 config; remove HostnameConfig, and " + useSpecHostname},
	{"'auto' and 'hostname' cannot", network.HostnameKind, "hostname",
		"the hostname conflicts with the automatic one; remove HostnameConfig, and " + useSpecHostname},
	{"'auto' and 'hostname' cannot", network.HostnameKind, "auto",
		"the automatic hostname conflicts with spec.hostname; remove HostnameConfig, or spec.hostname of the TalosMachine"},
	{"either 'auto' or 'hostname' must", network.HostnameKind, "auto",
		"the patch leaves the machine without a hostname; remove HostnameConfig, and " + useSpecHostname},
}

// advise returns the edit that resolves one of the validator's problems, or nil if none is known.
func advise(problems []string, patches []*loadedPatch) error {
	complaints := strings.Join(problems, "\n")
	if err := misplacedSetting(complaints, patches); err != nil {
		return err
	}
	for _, clash := range clashes {
		if !strings.Contains(complaints, clash.complaint) {
			continue
		}
		if patch, key := lastToSet(patches, clash.kind, clash.field); patch != nil {
			return patch.problem(spotOf(key), errors.New(clash.message))
		}
	}
	return nil
}

// lastToSet returns the last patch that has a field, and its key. The main document's kind is "".
func lastToSet(patches []*loadedPatch, kind, field string) (*loadedPatch, *yaml.Node) {
	for _, patch := range slices.Backward(patches) {
		for _, document := range patch.nodes {
			root := content(document)
			if key, _ := locate(root, strings.Split(field, ".")); key != nil && kindOf(root) == kind {
				return patch, key
			}
		}
	}
	return nil, nil
}

// keepsHostname reports whether the patches leave spec.hostname in effect, if there is one.
func keepsHostname(declared, patched string) bool { return declared == "" || patched == declared }

// hostnameProblem refuses two hostnames for one machine: state, etcd and Kubernetes would disagree about its name.
func (r *renderer) hostnameProblem(patched string) error {
	if keepsHostname(r.machine.Spec.Hostname, patched) {
		return nil
	}
	const message = "the patch overrides spec.hostname; remove %s, or spec.hostname of the TalosMachine"
	if patch, key := lastToSet(r.applied, "", "machine.network.hostname"); patch != nil {
		return patch.problem(spotOf(key), fmt.Errorf(message, "machine.network.hostname"))
	}
	for _, field := range []string{"hostname", "$patch"} {
		if patch, key := lastToSet(r.applied, network.HostnameKind, field); patch != nil {
			return patch.problem(spotOf(key), fmt.Errorf(message, network.HostnameKind))
		}
	}
	return at(r.machine.Source, "spec.hostname", errors.New("a patch deletes the hostname; remove the deletion, or this field"))
}

// legacyHostnameProblem is hostnameProblem for an old-form hostname, which a migration would not resolve.
func (r *renderer) legacyHostnameProblem(provider config.Provider) error {
	legacy := provider.RawV1Alpha1().Hostname()
	if legacy == "" {
		return nil
	}
	return r.hostnameProblem(legacy)
}

// explainExtensions replaces Talos's warning about machine.install.extensions, which it ignores since v1.10.
func (r *renderer) explainExtensions(warning string) string {
	if !strings.HasPrefix(warning, ".machine.install.extensions is deprecated") || !talosrelease.AtLeast(r.target().Version, "v1.10") {
		return warning
	}
	return ".machine.install.extensions is deprecated and has no effect; remove it, list the extensions in " +
		"customization.systemExtensions.officialExtensions of a schematic, and " + schematic.Declare
}
