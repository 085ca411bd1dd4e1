package talosrelease

import "golang.org/x/mod/semver"

// Images are the images that a Talos version needs at boot and that its config does not name.
type Images struct {
	Etcd, Sandbox string
}

// DefaultImages returns the images of a Talos version. For a prerelease or a version that is newer
// than the table, it returns the closest ones and false.
func DefaultImages(version string) (images Images, exact bool) {
	r := find(version)
	for n, entry := range r.images {
		if n == 0 || semver.Compare(entry.since, version) <= 0 {
			images = entry.Images
		}
	}
	return images, images.Etcd != "" && semver.Prerelease(version) == "" && semver.Compare(version, r.latest) <= 0
}
