package render

import (
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	runtimeconfig "github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"go.yaml.in/yaml/v4"

	"ichor.maesh.dev/internal/helper/xslices"
)

// kubernetesComponents maps each component to its section of the v1alpha1 document and to the kind
// that replaces that section.
var kubernetesComponents = map[Component]struct{ section, kind string }{
	Kubelet:           {"machine.kubelet", "KubeletConfig"},
	APIServer:         {"cluster.apiServer", "KubeAPIServerConfig"},
	ControllerManager: {"cluster.controllerManager", "KubeControllerManagerConfig"},
	Scheduler:         {"cluster.scheduler", "KubeSchedulerConfig"},
	Proxy:             {"cluster.proxy", k8sconfig.KubeProxyConfig},
}

// DefaultedImages returns the Kubernetes components that a config enables without naming an image.
// Talos runs them at its own default version.
func DefaultedImages(provider config.Provider) []Component {
	if provider == nil || provider.Machine() == nil {
		return nil
	}
	enabled := map[Component]bool{Kubelet: true}
	if provider.Machine().Type().IsControlPlane() {
		enabled[APIServer], enabled[Proxy] = true, provider.K8sProxyConfig().Enabled()
		enabled[ControllerManager], enabled[Scheduler] = provider.K8sControllerManagerConfig().Enabled(), provider.K8sSchedulerConfig().Enabled()
	}
	images := ImagesOf(provider)
	return xslices.Filter(components, func(c Component) bool { return enabled[c] && images.Of(c) == "" })
}

// defaultedImages reports each of them, and the installer, at the patch that deletes its image.
func (r *renderer) defaultedImages(provider config.Provider) (found []*Error) {
	for _, c := range DefaultedImages(provider) {
		problem := &Error{Position: positionOf(r.cluster.Source, "spec.patches"),
			Message: fmt.Sprintf("%s has no image, so Talos would run its own default version instead of kubernetesVersion; delete single fields, and keep the image", c)}
		if c == Proxy {
			problem.Message += "; to disable kube-proxy, set enabled: false in KubeProxyConfig, or cluster.proxy.disabled before contract v1.14"
		}
		for _, patch := range r.applied {
			for _, document := range patch.nodes {
				if key := imageDeletion(content(document), c); key != nil {
					problem.Position = patch.position(spotOf(key))
				}
			}
		}
		found = append(found, problem)
	}
	if ImagesOf(provider).Installer == "" {
		found = append(found, r.droppedInstaller())
	}
	return found
}

// droppedInstaller reports a config without an installer, at the last patch with install settings.
func (r *renderer) droppedInstaller() *Error {
	problem := &Error{Position: positionOf(r.cluster.Source, "spec.patches"),
		Message: "the config has no installer image, so Talos would install its own default instead of the declared version and schematic; " +
			"set the disk in spec.install, and do not delete the image"}
	for _, patch := range r.applied {
		for _, document := range patch.nodes {
			root := content(document)
			if key, _ := locate(root, []string{"machine", "install"}); key != nil {
				problem.Position = patch.position(spotOf(key))
			} else if kindOf(root) == runtimeconfig.UnattendedInstallConfigKind {
				problem.Position = patch.position(spotOf(root))
			}
		}
	}
	return problem
}

// imageDeletion finds the key with which a patch document deletes a component's section or image.
func imageDeletion(root *yaml.Node, c Component) *yaml.Node {
	var section []string
	if kind := kindOf(root); kind == "" {
		section = strings.Split(kubernetesComponents[c].section, ".")
	} else if kind != kubernetesComponents[c].kind {
		return nil
	}
	for _, path := range [][]string{{"$patch"}, {"image", "$patch"}} {
		if key, _ := locate(root, slices.Concat(section, path)); key != nil {
			return key
		}
	}
	return nil
}
