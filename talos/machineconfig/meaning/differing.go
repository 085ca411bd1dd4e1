package meaning

import (
	"reflect"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	coreconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
)

// Differing returns two configs without the typed documents, and the fields of machine and cluster,
// that are equal in both. The results are not valid configs. They differ in the same written fields
// as a and b, and are much cheaper to encode.
func Differing(a, b config.Provider) (config.Provider, config.Provider) {
	left, errLeft := container.New(without(a, b)...)
	right, errRight := container.New(without(b, a)...)
	if errLeft != nil || errRight != nil {
		return a, b
	}
	return left, right
}

// without returns the documents of a config without what the other one has too.
func without(own, other config.Provider) (kept []coreconfig.Document) {
	others := other.Documents()
	for _, document := range own.Documents() {
		equal := func(twin coreconfig.Document) bool { return reflect.DeepEqual(document, twin) }
		if main, isMain := document.(*v1alpha1.Config); isMain {
			kept = append(kept, mainWithout(*main, other.RawV1Alpha1()))
		} else if !slices.ContainsFunc(others, equal) {
			kept = append(kept, document)
		}
	}
	return kept
}

func mainWithout(main v1alpha1.Config, other *v1alpha1.Config) *v1alpha1.Config {
	if other != nil {
		main.MachineConfig = fieldsWithout(main.MachineConfig, other.MachineConfig)
		main.ClusterConfig = fieldsWithout(main.ClusterConfig, other.ClusterConfig)
	}
	return &main
}

// fieldsWithout returns a copy of a struct in which the fields that equal those of the other are zero.
func fieldsWithout[T any](own, other *T) *T {
	if own == nil || other == nil {
		return own
	}
	kept := *own
	fields, others := reflect.ValueOf(&kept).Elem(), reflect.ValueOf(other).Elem()
	for n := range fields.NumField() {
		field := fields.Field(n)
		if field.CanSet() && reflect.DeepEqual(field.Interface(), others.Field(n).Interface()) {
			field.SetZero()
		}
	}
	return &kept
}
