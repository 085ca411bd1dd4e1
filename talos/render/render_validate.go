package render

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	runtimeconfig "github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// validate runs the machinery's validator, adjusted for the declared Talos version.
func (r *renderer) validate(provider config.Provider, mode validation.RuntimeMode) ([]string, error) {
	// Without WithLocal, Kubernetes versions are checked against the machinery's own release.
	warnings, err := provider.ValidateAsClient(mode, validation.WithLocal())
	var problems []string
	if err != nil {
		problems = sentences(err)
	}
	problems, warnings = withoutLaterRules(r.target().Version, problems, warnings)
	if !talosrelease.AtLeast(r.target().Version, "v1.14") {
		problems = slices.DeleteFunc(problems, func(problem string) bool {
			return strings.HasPrefix(problem, "etcd encryption config is required")
		})
		// The replacements for these fields do not exist yet.
		warnings = slices.DeleteFunc(warnings, func(warning string) bool { return strings.Contains(warning, " is deprecated; use ") })
	}
	main := (&draft{provider.Documents()}).main()
	if mode.RequiresInstall() && main.MachineConfig.MachineInstall == nil && provider.UnattendedInstallConfig() == nil {
		problems = append(problems, "an install disk is required; set spec.install.disk")
	}
	if len(problems) > 0 {
		return nil, errors.New(strings.Join(problems, "\n"))
	}
	return warnings, nil
}

func patchesInstallDocument(patch *loadedPatch) bool {
	return slices.ContainsFunc(patch.nodes, func(document *yaml.Node) bool {
		return kindOf(content(document)) == runtimeconfig.UnattendedInstallConfigKind
	})
}

// checkKinds refuses the documents of Talos 1.14 and later in a patch for an older version.
func (r *renderer) checkKinds(loaded config.Provider, patch *loadedPatch) error {
	for _, document := range loaded.Documents() {
		if needs := talosrelease.OfKind(document.Kind()); talosrelease.AtLeast(needs, "v1.14") && !talosrelease.AtLeast(r.target().Version, needs) {
			return patch.problem(patch.documentSpot(canonical.DocumentID(document)),
				fmt.Errorf("%s needs Talos %s or later, but talosVersion is %s", document.Kind(), needs, r.target().Version))
		}
	}
	return nil
}

// blame finds the patch that makes the config invalid: the first with which what the validator says comes up.
func (r *renderer) blame(invalid error, base config.Provider, patches []*loadedPatch, mode validation.RuntimeMode) error {
	said := sentences(invalid)
	if advice := advise(said, patches); advice != nil {
		return advice
	}
	message := fmt.Errorf("the rendered config is not valid: %s", strings.Join(r.redact(said, base, mode), "; "))
	if len(said) == 0 {
		return message
	}
	for n := range len(patches) + 1 {
		if _, problems, _ := r.review(base, patches[:n], mode); !slices.Contains(problems, said[0]) {
			continue
		}
		if n == 0 {
			return message
		}
		culprit := patches[n-1]
		return culprit.problem(culprit.spotOfValue(said[0]), message)
	}
	// The document is dropped only after the patches, so no step above fails.
	if n := slices.IndexFunc(patches, patchesInstallDocument); n >= 0 && strings.Contains(said[0], runtimeconfig.UnattendedInstallConfigKind) {
		return patches[n].problem(patches[n].documentSpot(runtimeconfig.UnattendedInstallConfigKind), message)
	}
	return message
}

// sentences takes the bullets and line breaks out of the validator's list.
func sentences(err error) []string {
	var parts []string
	above := ""
	for _, line := range strings.Split(err.Error(), "\n") {
		line = strings.TrimPrefix(strings.TrimSpace(line), "* ")
		if strings.HasSuffix(line, "errors occurred:") || strings.HasSuffix(line, "error occurred:") {
			if cut := strings.LastIndex(line, ": "); cut >= 0 {
				above = line[:cut+2] // what the list below it is about
			}
			continue
		}
		if line == "" {
			continue
		}
		parts = append(parts, above+line)
	}
	return parts
}

// oneSentence makes one line of the validator's list.
func oneSentence(err error) string { return strings.Join(sentences(err), "; ") }
