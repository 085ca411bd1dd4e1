package render

import (
	"errors"
	"fmt"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	etcdconfig "github.com/siderolabs/talos/pkg/machinery/config/types/etcd"
	k8sconfig "github.com/siderolabs/talos/pkg/machinery/config/types/k8s"
	runtimeconfig "github.com/siderolabs/talos/pkg/machinery/config/types/runtime"

	"ichor.maesh.dev/talos/machineconfig/canonical"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// Versions holds the image tag, including any digest, of each of a machine's components. A field is
// empty if there is no image.
type Versions struct {
	Kubelet, APIServer, ControllerManager, Scheduler, Proxy, Etcd, CoreDNS, Installer string
}

// Images are the full image names of a machine's components; empty where a config names none.
type Images Versions

// ImagesOf returns the images that a config names. provider may be nil.
func ImagesOf(provider config.Provider) Images {
	if provider == nil {
		return Images{}
	}
	var found Images
	for c, image := range (&draft{provider.Documents()}).imageFields() {
		found = found.With(c, *image)
	}
	return found
}

// VersionsOf returns the versions that a config names. provider may be nil.
func VersionsOf(provider config.Provider) Versions {
	found := Versions(ImagesOf(provider))
	for _, c := range components {
		_, *found.field(c) = imagename.Split(*found.field(c))
	}
	return found
}

// Component names a part of a machine that has its own image.
type Component string

// The components.
const (
	Kubelet           Component = "kubelet"
	Talos             Component = "Talos" // the installer
	APIServer         Component = "kube-apiserver"
	ControllerManager Component = "kube-controller-manager"
	Scheduler         Component = "kube-scheduler"
	Proxy             Component = "kube-proxy"
	Etcd              Component = "etcd"
	CoreDNS           Component = "coredns"
)

// components is in the order of the fields in Versions.field.
var components = []Component{Kubelet, Talos, APIServer, ControllerManager, Scheduler, Proxy, Etcd, CoreDNS}

func (v *Versions) field(c Component) *string {
	fields := [...]*string{&v.Kubelet, &v.Installer, &v.APIServer, &v.ControllerManager, &v.Scheduler, &v.Proxy, &v.Etcd, &v.CoreDNS}
	if n := slices.Index(components, c); n >= 0 {
		return fields[n]
	}
	return new(string)
}

// Of returns a component's image.
func (i Images) Of(c Component) string { return *(*Versions)(&i).field(c) }

// With returns the images with that of one component replaced.
func (i Images) With(c Component, image string) Images {
	*(*Versions)(&i).field(c) = image
	return i
}

// enabledImages is ImagesOf without the components that the machine does not run.
func enabledImages(provider config.Provider) Images {
	images := ImagesOf(provider)
	if !provider.Machine().Type().IsControlPlane() {
		return Images{Kubelet: images.Kubelet, Installer: images.Installer}
	}
	for c, settings := range map[Component]interface{ Enabled() bool }{
		ControllerManager: provider.K8sControllerManagerConfig(), Scheduler: provider.K8sSchedulerConfig(),
		Proxy: provider.K8sProxyConfig(), CoreDNS: provider.K8sCoreDNSConfig(),
	} {
		if !settings.Enabled() {
			images = images.With(c, "")
		}
	}
	return images
}

// SetImage returns a config with one image replaced. Only Config, Bytes and Digest are set. The
// result must not be passed to Diff, because it does not know which values were encrypted in Git.
func SetImage(provider config.Provider, c Component, image string) (*Rendered, error) {
	return SetImages(provider, map[Component]string{c: image})
}

// SetImages is SetImage for any number of images.
func SetImages(provider config.Provider, images map[Component]string) (*Rendered, error) {
	return rewrite(provider, func(d *draft) error {
		fields := d.imageFields()
		for c, image := range images {
			if fields[c] == nil {
				return fmt.Errorf("the config has no section for the %s image", c)
			}
			*fields[c] = image
		}
		return nil
	})
}

// rewrite edits a config and encodes it for sending.
func rewrite(provider config.Provider, change func(*draft) error) (*Rendered, error) {
	edited, err := edit(provider, change)
	if err != nil {
		return nil, err
	}
	text, err := edited.EncodeBytes(encoder.WithComments(encoder.CommentsDisabled))
	if err != nil {
		return nil, errors.New("cannot encode the config")
	}
	loaded, err := configloader.NewFromBytes(text)
	if err != nil {
		return nil, errors.New("cannot decode the edited config")
	}
	digest, err := canonical.Digest(loaded)
	return &Rendered{Config: loaded, Bytes: text, Digest: digest}, err
}

// imageFields points to each component's image, where the config has that section.
func (d *draft) imageFields() map[Component]*string {
	found := legacyImageFields(d.main())
	for _, document := range d.documents {
		switch document := document.(type) {
		case *k8sconfig.KubeletConfigV1Alpha1:
			found[Kubelet] = &document.KubeletImage
		case *runtimeconfig.UnattendedInstallConfigV1Alpha1:
			found[Talos] = &document.Installer.Image
		case *k8sconfig.KubeAPIServerConfigV1Alpha1:
			found[APIServer] = &document.PodImage
		case *k8sconfig.KubeControllerManagerConfigV1Alpha1:
			found[ControllerManager] = &document.PodImage
		case *k8sconfig.KubeSchedulerConfigV1Alpha1:
			found[Scheduler] = &document.PodImage
		case *k8sconfig.KubeProxyConfigV1Alpha1:
			found[Proxy] = &document.ProxyImage
		case *etcdconfig.EtcdMemberConfigV1Alpha1:
			found[Etcd] = &document.MemberImage
		case *k8sconfig.KubeCoreDNSConfigV1Alpha1:
			found[CoreDNS] = &document.PodImage
		}
	}
	return found
}
