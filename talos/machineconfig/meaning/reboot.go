package meaning

import (
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/yaml/yamlnode"
)

// liveMachine and liveFeatures are the fields that Talos applies without a reboot. All of cluster,
// debug, and every other kind of document are live too. What is not named here needs a reboot, as it does for Talos.
var (
	liveMachine = []string{
		"ca", "acceptedCAs", "time", "certSANs", "install", "network", "sysfs", "sysctls", "logging", "controlPlane", "kubelet",
		"kernel", "registries", "pods", "seccompProfiles", "nodeAnnotations", "nodeLabels", "nodeTaints",
	}
	liveFeatures = []string{"kubernetesTalosAPIAccess", "kubePrism", "hostDNS", "imageCache", "nodeAddressSortAlgorithm", "trustdCheckExtKeyUsage"}
)

// NeedsReboot reports whether Talos requires a reboot to change from active to wanted, and returns
// the fields responsible.
func NeedsReboot(active, wanted config.Provider) (bool, []string, error) {
	if active != nil && wanted != nil {
		active, wanted = Differing(active, wanted)
	}
	before, err := FieldsOf(active)
	if err != nil {
		return false, nil, err
	}
	after, err := FieldsOf(wanted)
	if err != nil {
		return false, nil, err
	}
	because := changed(before, after, []string{"debug", "cluster", "machine"})
	machineBefore, machineAfter := yamlnode.NestedMap(before, "machine"), yamlnode.NestedMap(after, "machine")
	for _, key := range changed(machineBefore, machineAfter, append(slices.Clone(liveMachine), "features")) {
		because = append(because, "machine."+key)
	}
	_, had := machineBefore["features"]
	_, has := machineAfter["features"]
	if had != has {
		because = append(because, "machine.features")
	} else {
		for _, key := range changed(yamlnode.NestedMap(machineBefore, "features"), yamlnode.NestedMap(machineAfter, "features"), liveFeatures) {
			because = append(because, "machine.features."+key)
		}
	}
	slices.Sort(because)
	return len(because) > 0, because, nil
}

// FieldsOf gives the machine config document as nested maps.
func FieldsOf(provider config.Provider) (map[string]any, error) {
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

// changed lists the keys whose values differ, but for those in live.
func changed(before, after map[string]any, live []string) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(keys)
	return xslices.Filter(slices.Compact(keys), func(key string) bool {
		return !slices.Contains(live, key) && !reflect.DeepEqual(before[key], after[key])
	})
}
