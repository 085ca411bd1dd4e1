package render

import (
	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/meaning"
)

// Equal reports whether two configs are equivalent.
func Equal(a, b config.Provider) (bool, error) {
	if a == nil || b == nil {
		return a == nil && b == nil, nil
	}
	a, b = meaning.Differing(a, b)
	left, err := canonical.Text(a)
	if err != nil {
		return false, err
	}
	right, err := canonical.Text(b)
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
