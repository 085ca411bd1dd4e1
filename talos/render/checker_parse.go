package render

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"k8s.io/apimachinery/pkg/runtime"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"ichor.maesh.dev/internal/file/userfile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// Talos's validator passes these settings on unread, and its controllers fail on them later. The
// parsers' own messages are not shown, because they can quote a secret.

// maxKubeletSettings is several times the number that the kubelet has, so no working config exceeds it.
const maxKubeletSettings = 1_000

// limitKubeletSettings runs before Talos's decoder, which compares every pair of keys.
func (r *renderer) limitKubeletSettings(patches []*loadedPatch) error {
	if r.options.LargePatches {
		return nil
	}
	names := map[string]bool{}
	for _, patch := range patches {
		for _, document := range patch.nodes {
			path := []string{"machine", "kubelet", "extraConfig"}
			if kindOf(content(document)) == "KubeletConfig" {
				path = []string{"config"}
			}
			key, settings := locate(content(document), path)
			if key == nil {
				continue
			}
			for pair := range slices.Chunk(settings.Content, 2) {
				names[pair[0].Value] = true
			}
			if len(names) > maxKubeletSettings {
				return patch.problem(spotOf(key), fmt.Errorf(
					"the patches have more than %d kubelet settings; keep only those of the KubeletConfiguration reference", maxKubeletSettings))
			}
		}
	}
	return nil
}

// kubeletProblems reports the settings of the kubelet that Talos cannot read.
func (r *renderer) kubeletProblems(provider config.Provider) (found []*Error) {
	kubelet := provider.K8sKubeletConfig()
	if kubelet == nil {
		return nil
	}
	settings := kubelet.ExtraConfig()
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if len(found) == maxLint {
			break // Each suggestion for a name is expensive.
		}
		if why := kubeletProblem(name, settings[name]); why != "" {
			found = append(found, &Error{Position: r.mention(name), Message: "the kubelet does not start, because " + why})
		}
	}
	return found
}

// dashedFlags reports the keys of extraArgs that are written as on a command line.
func (r *renderer) dashedFlags(flags []talosrelease.Flag) (found []*Error) {
	for _, flag := range flags {
		if !strings.HasPrefix(flag.Name, "-") || len(found) == maxLint {
			continue
		}
		// A value in the key could be a secret.
		name, _, hasValue := strings.Cut(strings.ReplaceAll(flag.Name, " ", "="), "=")
		edit := fmt.Sprintf("write %.80q", strings.TrimLeft(name, "-"))
		if hasValue {
			edit += ", with the value after the colon"
		}
		found = append(found, &Error{Position: r.mention(flag.Name),
			Message: fmt.Sprintf("%s does not start with %.80q in extraArgs, because Talos adds the dashes; %s", flag.Component, name, edit)})
	}
	return found
}

// kubeletProblem decodes one setting as Talos does.
func kubeletProblem(name string, value any) string {
	err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(map[string]any{name: value}, new(kubeletconfig.KubeletConfiguration), true)
	if err == nil {
		return ""
	}
	var known []string
	for field := range reflect.TypeFor[kubeletconfig.KubeletConfiguration]().Fields() {
		tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch known = append(known, tag); {
		case tag != name:
		case runtime.IsStrictDecodingError(err):
			return fmt.Sprintf("its setting %s has an unknown field; compare it with the KubeletConfiguration reference", name)
		default:
			return fmt.Sprintf("its setting %s must be %s", name, describeType(field.Type))
		}
	}
	if userfile.MayBeValue(name, value != nil) {
		return "it has an unknown setting" + userfile.HiddenKeyAdvice + schema.DidYouMean(name, known)
	}
	return fmt.Sprintf("it has no setting %.80q%s", name, schema.DidYouMean(name, known))
}

func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return describeType(t.Elem())
	case reflect.Bool:
		return "true or false, without quotes"
	case reflect.Int32, reflect.Int64, reflect.Float64:
		return "a number, without quotes"
	case reflect.String:
		return "a string; add quotes"
	case reflect.Slice:
		return "a list, in which each item is " + describeType(t.Elem())
	case reflect.Map:
		return "a mapping, in which each value is " + describeType(t.Elem())
	default:
	}
	if t.Name() == "Duration" {
		return "a duration, such as 30s or 48h"
	}
	return "a mapping as in the KubeletConfiguration reference"
}
