package talos

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// Equal reports whether two configs are equivalent. With ignoreAnnotation, it ignores
// [AnnotationState], for comparing machines that Ichor did not configure.
func Equal(a, b config.Provider, ignoreAnnotation bool) (bool, error) {
	if a == nil || b == nil {
		return a == nil && b == nil, nil
	}
	if ignoreAnnotation {
		a, b = withoutAnnotation(a), withoutAnnotation(b)
	}
	a, b = meaning.Differing(a, b)
	left, err := canonical(a)
	if err != nil {
		return false, err
	}
	right, err := canonical(b)
	if err != nil {
		return false, err
	}
	return string(left) == string(right), nil
}

// StateAnnotationOf returns the config's [AnnotationState] value, or "" if there is none.
func StateAnnotationOf(provider config.Provider) string {
	if provider == nil || provider.K8sNodeConfig() == nil {
		return ""
	}
	return provider.K8sNodeConfig().Annotations()[AnnotationState]
}

func withoutAnnotation(provider config.Provider) config.Provider {
	if StateAnnotationOf(provider) == "" {
		return provider
	}
	stripped, err := edit(provider, func(d *draft) error {
		delete(*d.node().annotations, AnnotationState)
		return nil
	})
	if err != nil {
		return provider
	}
	return stripped
}

// liveMachine and liveFeatures are the fields that Talos applies without a reboot. All of cluster,
// debug, and every other kind of document are live too. What is not named here needs a reboot, as it does for Talos.
var (
	liveMachine = []string{
		"ca", "acceptedCAs", "time", "certSANs", "install", "network", "sysfs", "sysctls", "logging", "controlPlane", "kubelet",
		"kernel", "registries", "pods", "seccompProfiles", "nodeAnnotations", "nodeLabels", "nodeTaints",
	}
	liveFeatures = []string{"kubernetesTalosAPIAccess", "kubePrism", "hostDNS", "imageCache", "nodeAddressSortAlgorithm"}
)

// NeedsReboot reports whether Talos requires a reboot to change from active to wanted, and returns
// the fields responsible.
func NeedsReboot(active, wanted config.Provider) (bool, []string, error) {
	if active != nil && wanted != nil {
		active, wanted = meaning.Differing(active, wanted)
	}
	before, err := fieldsOf(active)
	if err != nil {
		return false, nil, err
	}
	after, err := fieldsOf(wanted)
	if err != nil {
		return false, nil, err
	}
	because := changed(before, after, []string{"debug", "cluster", "machine"})
	machineBefore, machineAfter := nested(before, "machine"), nested(after, "machine")
	for _, key := range changed(machineBefore, machineAfter, append(slices.Clone(liveMachine), "features")) {
		because = append(because, "machine."+key)
	}
	_, had := machineBefore["features"]
	_, has := machineAfter["features"]
	if had != has {
		because = append(because, "machine.features")
	} else {
		for _, key := range changed(nested(machineBefore, "features"), nested(machineAfter, "features"), liveFeatures) {
			because = append(because, "machine.features."+key)
		}
	}
	slices.Sort(because)
	return len(because) > 0, because, nil
}

// fieldsOf gives the machine config document as nested maps.
func fieldsOf(provider config.Provider) (map[string]any, error) {
	if provider == nil || provider.RawV1Alpha1() == nil {
		return nil, errors.New("there is no machine config to compare")
	}
	text, err := encoder.NewEncoder(provider.RawV1Alpha1(), encoder.WithComments(encoder.CommentsDisabled)).Encode()
	if err != nil {
		return nil, errors.New("cannot encode the config")
	}
	fields := map[string]any{}
	if err := yaml.Unmarshal(text, &fields); err != nil {
		return nil, errors.New("cannot decode the encoded config")
	}
	return fields, nil
}

func nested(fields map[string]any, key string) map[string]any {
	inner, _ := fields[key].(map[string]any)
	return inner
}

// changed lists the keys whose values differ, but for those in live.
func changed(before, after map[string]any, live []string) []string {
	keys := map[string]bool{}
	for key := range before {
		keys[key] = true
	}
	for key := range after {
		keys[key] = true
	}
	var found []string
	for key := range keys {
		if !slices.Contains(live, key) && !reflect.DeepEqual(before[key], after[key]) {
			found = append(found, key)
		}
	}
	slices.SortFunc(found, strings.Compare)
	return found
}
