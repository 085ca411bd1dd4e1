package effect

import (
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/talos"
)

// SkipsUpgrade returns why a config would change a Kubernetes component's version outside an
// upgrade, or "". Rendering keeps the running version only if both configs name an image.
func SkipsUpgrade(o talos.Observation, desired config.Provider) string {
	before, after := talos.DefaultedImages(o.Active), talos.DefaultedImages(desired)
	for _, c := range after {
		if !slices.Contains(before, c) {
			return fmt.Sprintf("%s has no image, so Talos would run its own default version without the checks of an upgrade", c)
		}
	}
	running := talos.Images{Kubelet: o.KubeletImage, Proxy: o.ProxyImage}
	for _, pod := range o.StaticPods {
		running = running.With(talos.Component(pod.Name), pod.Image)
	}
	for _, c := range before {
		from, to := talos.ReleaseOf(running.Of(c)), talos.ReleaseOf(talos.ImagesOf(desired).Of(c))
		// kube-proxy stores nothing, so it may return to the cluster's version.
		if c != talos.Proxy && from != "" && to != "" && semver.MajorMinor(from) != semver.MajorMinor(to) {
			return fmt.Sprintf("%s runs Talos's default, %s, and would move to %s without the checks of an upgrade, unless a patch first sets its image to %[2]s", c, from, to)
		}
	}
	return ""
}
