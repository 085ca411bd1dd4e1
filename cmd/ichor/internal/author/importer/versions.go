package importer

import (
	"fmt"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// images lists the fields that name each component's image, in both formats of a config.
var images = []struct {
	component talos.Component
	fields    []string
}{
	{talos.Talos, installerFields},
	{talos.Kubelet, []string{"machine.kubelet.image", "KubeletConfig.image"}},
	{talos.APIServer, []string{"cluster.apiServer.image", "KubeAPIServerConfig.image"}},
	{talos.ControllerManager, []string{"cluster.controllerManager.image", "KubeControllerManagerConfig.image"}},
	{talos.Scheduler, []string{"cluster.scheduler.image", "KubeSchedulerConfig.image"}},
	{talos.Proxy, []string{"cluster.proxy.image", "KubeProxyConfig.image"}},
	{talos.Etcd, []string{"cluster.etcd.image"}},
	{talos.CoreDNS, []string{"cluster.coreDNS.image", "KubeCoreDNSConfig.image"}},
}

// notePins records and reports what must keep a machine from following cluster.yaml: a version of
// its own, and the images that only a patch can reproduce.
func (b *builder) notePins(m *machine) {
	if version := m.object.Spec.TalosVersion; version != "" {
		b.Notef("machines/%s.yaml sets talosVersion %s, so the machine does not follow the version in cluster.yaml until you remove that line",
			m.object.Metadata.Name, version)
	}
	for _, image := range images {
		for _, field := range image.fields {
			sets := func(c change) bool { return c.Value != nil && c.Overlaps(configdiff.At(field)) }
			if m.target.Text(field) == "" || !slices.ContainsFunc(m.changes, sets) {
				continue
			}
			m.pinned = append(m.pinned, image.component)
			how := "a patch sets %s"
			if m.secretAt(field) {
				how = "%s comes from a secret and an encrypted patch sets it"
			}
			b.Notef(how+", so it does not follow the versions in cluster.yaml", field)
		}
	}
}

// checkFollows renders a machine with other versions of Talos and Kubernetes. Each image must
// follow them, unless notePins has reported it.
func (b *builder) checkFollows(m *machine, cluster schema.TalosCluster, object schema.TalosMachine, options talos.RenderOptions) error {
	// Another minor version could have other requirements.
	const unreleased = ".999"
	talosVersion := semver.MajorMinor(m.TalosVersion) + unreleased
	kubernetes := semver.MajorMinor(cluster.Spec.KubernetesVersion) + unreleased
	cluster.Spec.TalosVersion = talosVersion
	cluster.Spec.KubernetesVersion = kubernetes
	object.Spec.TalosVersion = ""
	rendered, err := talos.Render(&cluster, &object, b.Bundle, options)
	if err != nil {
		return fmt.Errorf("cannot render the config with new versions: %w", err)
	}
	// Talos chooses the versions of etcd and CoreDNS.
	wanted := talos.Images{Installer: talosVersion, Kubelet: kubernetes, APIServer: kubernetes, ControllerManager: kubernetes, Scheduler: kubernetes, Proxy: kubernetes}
	for _, image := range images {
		name, version := rendered.Desired.Of(image.component), wanted.Of(image.component)
		mustFollow := name != "" && version != "" && !slices.Contains(m.pinned, image.component)
		if mustFollow && talos.TagOf(name) != version {
			return fmt.Errorf("a patch would keep the %s image from following the versions in cluster.yaml", image.component)
		}
	}
	return nil
}
