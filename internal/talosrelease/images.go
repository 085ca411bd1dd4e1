package talosrelease

import "golang.org/x/mod/semver"

// Images are the images that a Talos version needs at boot and that its config does not name.
type Images struct {
	Etcd, Sandbox string
}

// defaultImages lists the versions that changed an image, oldest first. The sources are
// pkg/machinery/constants/constants.go and pkg/images/list.go in each tag of Talos.
var defaultImages = []struct {
	since string
	Images
}{
	{"v1.11.0", Images{"gcr.io/etcd-development/etcd:v3.6.4", "registry.k8s.io/pause:3.10"}},
	{"v1.11.3", Images{"gcr.io/etcd-development/etcd:v3.6.5", "registry.k8s.io/pause:3.10"}},
	{"v1.12.0", Images{"registry.k8s.io/etcd:v3.6.7", "registry.k8s.io/pause:3.10"}},
	{"v1.12.5", Images{"registry.k8s.io/etcd:v3.6.8", "registry.k8s.io/pause:3.10"}},
	{"v1.12.7", Images{"registry.k8s.io/etcd:v3.6.9", "registry.k8s.io/pause:3.10"}},
	{"v1.12.8", Images{"registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/pause:3.10.1"}},
	{"v1.13.0", Images{"registry.k8s.io/etcd:v3.6.9", "registry.k8s.io/pause:3.10.1"}},
	{"v1.13.1", Images{"registry.k8s.io/etcd:v3.6.11", "registry.k8s.io/pause:3.10.1"}},
	{"v1.13.4", Images{"registry.k8s.io/etcd:v3.6.12", "registry.k8s.io/pause:3.10.1"}},
	{"v1.14.0", Images{"registry.k8s.io/etcd:3.7.1", "registry.k8s.io/pause:3.10.2"}},
}

// lastKnown is the newest version of each release that defaultImages covers.
var lastKnown = map[string]string{"v1.11": "v1.11.6", "v1.12": "v1.12.11", "v1.13": "v1.13.9", "v1.14": "v1.14.1"}

// DefaultImages returns the images of a Talos version. For a prerelease or a version that is newer
// than the table, it returns the closest ones and false.
func DefaultImages(version string) (images Images, exact bool) {
	release := semver.MajorMinor(version)
	for _, entry := range defaultImages {
		if semver.Compare(entry.since, version) <= 0 || entry.since == release+".0" {
			images = entry.Images
		}
	}
	return images, images.Etcd != "" && semver.Prerelease(version) == "" && semver.Compare(version, lastKnown[release]) <= 0
}
