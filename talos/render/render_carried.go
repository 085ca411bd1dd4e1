package render

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	runtimeconfig "github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/talos/machineconfig/moves"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// A component's settings are either a section of the v1alpha1 document or a document of their own.
// Patches can delete the form that the contract generates, and write the other. The declared image
// then carries over, so that it still follows the versions in the spec.

// kubernetesRepositories are those that the machinery generates.
var kubernetesRepositories = map[Component]string{
	Kubelet:           constants.KubeletImage,
	APIServer:         constants.KubernetesAPIServerImage,
	ControllerManager: constants.KubernetesControllerManagerImage,
	Scheduler:         constants.KubernetesSchedulerImage,
	Proxy:             constants.KubeProxyImage,
}

// CarriedImages returns the enabled components that a config has in another form than its contract
// generates. [Render] gives each the declared image, unless a patch names one.
func CarriedImages(provider config.Provider, contract string) []Component {
	if provider.Machine() == nil {
		return nil
	}
	fields := (&draft{provider.Documents()}).imageFields()
	named, unnamed := enabledImages(provider), DefaultedImages(provider)
	return xslices.Filter(components, func(c Component) bool {
		enabled := c == Talos || named.Of(c) != "" || slices.Contains(unnamed, c)
		return fields[c] != nil && enabled && inOtherForm(provider, contract, imageKind(c))
	})
}

// imageKind returns the kind of the document with a component's image, or "" if the spec does not declare that image.
func imageKind(c Component) string {
	if c == Talos {
		return runtimeconfig.UnattendedInstallConfigKind
	}
	return kubernetesComponents[c].kind
}

// inOtherForm reports whether a config has a document that its contract does not generate, or the reverse.
func inOtherForm(provider config.Provider, contract, kind string) bool {
	return kind != "" && provider.Has(kind) != talosrelease.AtLeast(contract, moves.Contract)
}

// carryImages fills in the [CarriedImages] that the patches have left empty.
func (r *renderer) carryImages(provider config.Provider) (config.Provider, error) {
	images := ImagesOf(provider)
	missing := xslices.Filter(CarriedImages(provider, r.cluster.Spec.ContractVersion()), func(c Component) bool { return images.Of(c) == "" })
	if len(missing) == 0 {
		return provider, nil
	}
	return edit(provider, func(d *draft) error {
		fields := d.imageFields()
		for _, c := range missing {
			*fields[c] = r.declaredImage(c)
		}
		return nil
	})
}

func (r *renderer) declaredImage(c Component) string {
	if c == Talos {
		return r.target().Image
	}
	return kubernetesRepositories[c] + ":v" + strings.TrimPrefix(r.cluster.Spec.KubernetesVersion, "v")
}
