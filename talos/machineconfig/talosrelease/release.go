// Package talosrelease describes how Talos releases differ.
package talosrelease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"golang.org/x/mod/semver"
)

// Oldest is the oldest supported release.
const Oldest = "v1.11"

var (
	// Newest is the newest supported release, and Latest the newest known version of it.
	Newest, Latest = releases[len(releases)-1].name, releases[len(releases)-1].latest
	// Untested is the release after Newest, which an annotation can allow.
	Untested = Offset(Newest, 1)
	// UntestedKubernetes is the Kubernetes release after the newest supported one. The same annotation allows it.
	UntestedKubernetes = Offset(releases[len(releases)-1].kubernetes, 1)
)

// Offset returns the release that is n minor versions after that of a version.
func Offset(version string, n int) string {
	var major, minor int
	_, _ = fmt.Sscanf(version, "v%d.%d", &major, &minor)
	return fmt.Sprintf("v%d.%d", major, minor+n)
}

// IsUntested reports whether a version is newer than every supported release.
func IsUntested(version string) bool { return AtLeast(version, Untested) }

// find returns the last row that is not newer than a version, or the zero row.
func find(version string) release {
	for _, r := range slices.Backward(releases) {
		if AtLeast(version, r.name) {
			return r
		}
	}
	return release{}
}

// LatestOf returns the newest known patch of a supported version's release.
func LatestOf(version string) string { return find(version).latest }

// DefaultKubernetes returns the Kubernetes version of a new cluster.
func DefaultKubernetes(version string) string {
	return cmp.Or(find(version).kubernetes, find(Newest).kubernetes)
}

// AtLeast reports whether a version, such as v1.14.0-rc.1, belongs to a release, such as v1.14, or
// to a later one. It is false for an invalid version.
func AtLeast(version, release string) bool {
	return semver.Compare(semver.MajorMinor(version), release) >= 0
}

// OfKind returns the first supported release that accepts a document kind of the machinery.
func OfKind(kind string) string {
	if release := Introduced(kind); AtLeast(release, Oldest) {
		return release
	}
	return Oldest
}

// Introduced is like OfKind, but also returns releases before [Oldest], and "" for an unknown kind.
func Introduced(kind string) string { return introduced[kind] }

// introduced indexes the kinds, because the agent looks up every document of every machine in each pass.
var introduced = func() map[string]string {
	index := map[string]string{}
	for _, r := range releases {
		for _, kind := range r.kinds {
			index[kind] = r.name
		}
	}
	return index
}()

// Etcd returns the etcd release, such as v3.6, that a Talos version runs by default. It returns ""
// if that is unknown, as it is for an untested version.
func Etcd(version string) string {
	if IsUntested(version) || !semver.IsValid(version) {
		return ""
	}
	images, _ := DefaultImages(version)
	_, tag, found := strings.Cut(images.Etcd, ":")
	if !found {
		return "v3.5"
	}
	return semver.MajorMinor("v" + strings.TrimPrefix(tag, "v"))
}

// ValidatesKubernetes reports whether a Talos version refuses a config whose Kubernetes version it
// does not support. It does so in maintenance mode too, whatever version the config installs.
func ValidatesKubernetes(version string) bool { return AtLeast(version, "v1.11") }

// CheckKubernetes returns an error if a Talos version does not support a Kubernetes version. The
// range of an untested version is unknown, so that check is left to its installer and its API.
func CheckKubernetes(talos, kubernetes string) error {
	if IsUntested(talos) {
		return nil
	}
	host, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: talos})
	if err != nil {
		return fmt.Errorf("invalid Talos version %q: %w", talos, err)
	}
	version, err := compatibility.ParseKubernetesVersion(kubernetes)
	if err != nil {
		return fmt.Errorf("invalid Kubernetes version %q: %w", kubernetes, err)
	}
	return version.SupportedWith(host)
}
