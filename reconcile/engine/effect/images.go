package effect

import (
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// SkipsUpgrade returns why a config would change a Kubernetes component's version outside an
// upgrade, or "". Rendering keeps the running version only if both configs name an image.
func SkipsUpgrade(o talos.Observation, desired config.Provider) string {
	before, after := render.DefaultedImages(o.Active), render.DefaultedImages(desired)
	for _, c := range after {
		if !slices.Contains(before, c) {
			return fmt.Sprintf("%s has no image, so Talos would run its own default version without the checks of an upgrade", c)
		}
	}
	running := render.Images{Kubelet: o.KubeletImage, Proxy: o.ProxyImage}
	for _, pod := range o.StaticPods {
		running = running.With(render.Component(pod.Name), pod.Image)
	}
	for _, c := range before {
		from, to := imagename.ReleaseOf(running.Of(c)), imagename.ReleaseOf(render.ImagesOf(desired).Of(c))
		// kube-proxy stores nothing, so it may return to the cluster's version.
		if c != render.Proxy && from != "" && to != "" && semver.MajorMinor(from) != semver.MajorMinor(to) {
			return fmt.Sprintf("%s runs Talos's default, %s, and would move to %s without the checks of an upgrade, unless a patch first sets its image to %[2]s", c, from, to)
		}
	}
	return ""
}
