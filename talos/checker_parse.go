package talos

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"
	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"k8s.io/apimachinery/pkg/runtime"
	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"ichor.maesh.dev/internal/machinefiles"
	"ichor.maesh.dev/schema"
)

// Talos's validator passes these settings on unread, and its controllers fail on them later. The
// parsers' own messages are not shown, because they can quote a secret.

// unparsable reports the settings of containerd and the kubelet that Talos cannot read.
func (r *renderer) unparsable(provider config.Provider) (found []*RenderError) {
	for _, part := range provider.CRICustomizationConfigs() {
		var parsed map[string]any
		err := toml.Unmarshal([]byte(part.Content()), &parsed)
		if err == nil {
			continue
		}
		where, path := "a table or key is defined twice", ""
		if failure, has := errors.AsType[*toml.DecodeError](err); has {
			line, column := failure.Position()
			where = fmt.Sprintf("see line %d, column %d of the content", line, column)
		}
		if part.Name() == coreconfig.LegacyCRICustomizationConfigName {
			path = machinefiles.Containerd
		}
		found = append(found, &RenderError{Position: r.entryPosition(path, "CRICustomizationConfig/"+part.Name()),
			Message: fmt.Sprintf("containerd's settings are not valid TOML (%s); correct them, and put strings in quotes", where)})
	}
	if kubelet := provider.K8sKubeletConfig(); kubelet != nil {
		settings := kubelet.ExtraConfig()
		for _, name := range slices.Sorted(maps.Keys(settings)) {
			if why := kubeletProblem(r.hidden.words(name), name, settings[name]); why != "" && len(found) < maxLint {
				found = append(found, &RenderError{Position: r.mention(name), Message: "the kubelet does not start, because " + why})
			}
		}
	}
	return found
}

// kubeletProblem decodes one setting as Talos does. shown is its name for the message.
func kubeletProblem(shown, name string, value any) string {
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
			return fmt.Sprintf("its setting %s has an unknown field; compare it with the KubeletConfiguration reference", shown)
		default:
			return fmt.Sprintf("its setting %s must be %s", shown, describeType(field.Type))
		}
	}
	return fmt.Sprintf("it has no setting %.80q%s", shown, schema.DidYouMean(shown, known))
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
