package importer

import (
	"fmt"
	"slices"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/cmd/ichor/internal/author/configdiff"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// images lists the fields that name each component's image, in both formats of a config.
var images = []struct {
	component render.Component
	fields    []string
}{
	{render.Talos, installerFields},
	{render.Kubelet, []string{"machine.kubelet.image", "KubeletConfig.image"}},
	{render.APIServer, []string{"cluster.apiServer.image", "KubeAPIServerConfig.image"}},
	{render.ControllerManager, []string{"cluster.controllerManager.image", "KubeControllerManagerConfig.image"}},
	{render.Scheduler, []string{"cluster.scheduler.image", "KubeSchedulerConfig.image"}},
	{render.Proxy, []string{"cluster.proxy.image", "KubeProxyConfig.image"}},
	{render.Etcd, []string{"cluster.etcd.image", "EtcdMemberConfig.image"}},
	{render.CoreDNS, []string{"cluster.coreDNS.image", "KubeCoreDNSConfig.image"}},
}

// carriedFields returns the fields of the images that need no patch, although the machine has their
// component in another form than the contract generates.
func (b *builder) carriedFields(m *machine) (fields []string) {
	carried := render.CarriedImages(m.Config, b.cluster.Spec.Contract)
	declared := render.ImagesOf(m.base)
	for _, image := range images {
		for _, field := range image.fields {
			if name := m.target.Text(field); name != "" && name == declared.Of(image.component) && slices.Contains(carried, image.component) {
				fields = append(fields, field)
			}
		}
	}
	return fields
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
func (b *builder) checkFollows(m *machine, cluster schema.TalosCluster, object schema.TalosMachine, options render.Options) error {
	// Another minor version could have other requirements.
	const unreleased = ".999"
	talosVersion := semver.MajorMinor(m.TalosVersion) + unreleased
	kubernetes := semver.MajorMinor(cluster.Spec.KubernetesVersion) + unreleased
	cluster.Spec.TalosVersion = talosVersion
	cluster.Spec.KubernetesVersion = kubernetes
	object.Spec.TalosVersion = ""
	rendered, err := render.Render(&cluster, &object, b.Bundle, options)
	if err != nil {
		return fmt.Errorf("cannot render the config with new versions: %w", err)
	}
	// Talos chooses the versions of etcd and CoreDNS.
	wanted := render.Images{Installer: talosVersion, Kubelet: kubernetes, APIServer: kubernetes, ControllerManager: kubernetes, Scheduler: kubernetes, Proxy: kubernetes}
	for _, image := range images {
		name, version := rendered.Desired.Of(image.component), wanted.Of(image.component)
		mustFollow := name != "" && version != "" && !slices.Contains(m.pinned, image.component)
		if mustFollow && imagename.TagOf(name) != version {
			return fmt.Errorf("a patch would keep the %s image from following the versions in cluster.yaml", image.component)
		}
	}
	return nil
}
