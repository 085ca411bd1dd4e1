package world

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"regexp"
	"strings"
	"sync"
	"time"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema/schematic"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// ImageFault is a way for an image to go wrong.
type ImageFault string

// The faults. Missing and NeverReady apply to Kubernetes images too.
const (
	// Missing is not in the registry.
	Missing ImageFault = "missing"
	// Expired is garbage-collected just before each boot's first attempt to install it.
	Expired ImageFault = "expired"
	// FailsInstall exits with code 1 and changes nothing.
	FailsInstall ImageFault = "fails-install"
	// FailsLate makes an install exit with code 1 after it has made an Unbootable entry the default.
	FailsLate ImageFault = "fails-late"
	// FallsBack has a fatal boot error, after which Talos boots the previous entry.
	FallsBack ImageFault = "falls-back"
	// Hangs never brings up the network.
	Hangs ImageFault = "hangs"
	// Unbootable stays the default entry. GRUB's fallback starts the other, and systemd-boot needs the console.
	Unbootable ImageFault = "unbootable"
	// NeverReady starts and does not become Ready.
	NeverReady ImageFault = "never-ready"
	// OnlyKexec starts through kexec, and hangs when the firmware boots it.
	OnlyKexec ImageFault = "only-kexec"
	// ServiceWaits has an extension service that waits forever, so the machine stays in the stage booting.
	ServiceWaits ImageFault = "service-waits"
)

// ImageFaults lists the faults.
func ImageFaults() []ImageFault {
	return []ImageFault{Missing, Expired, FailsInstall, FailsLate, FallsBack, Hangs, Unbootable, NeverReady, OnlyKexec, ServiceWaits}
}

// Image describes a container image. Empty fields are derived from its name.
type Image struct {
	Fault ImageFault `json:"fault,omitempty"`
	// PullTime is divided by the time scale.
	PullTime time.Duration `json:"pullTime,omitempty"`
	Version  string        `json:"version,omitempty"`
	// Schematic and Extensions are what a machine reports after installing it.
	Schematic  string   `json:"schematic,omitempty"`
	Extensions []string `json:"extensions,omitempty"`
	// SchematicText is the schematic itself, which the factory puts into its images.
	SchematicText string `json:"schematicText,omitempty"`
	// Platform is in the image's kernel command line. Empty means metal.
	Platform string `json:"platform,omitempty"`
	// ByDigest is set by Get: a name for this content. A change to the other fields, except
	// PullTime, moves the tag to another digest.
	ByDigest string `json:"byDigest,omitempty"`
}

// DefaultPullTime is the PullTime of an image that sets none.
const DefaultPullTime = 2 * time.Second

var (
	imageVersion   = regexp.MustCompile(`:v?(\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?)[^/]*$`)
	imagePlatform  = regexp.MustCompile(`/([a-z-]+)-installer(-secureboot)?/[0-9a-f]{64}`)
	imageSchematic = regexp.MustCompile(`/([0-9a-f]{64})([:@]|$)`)
)

// Registry stands in for all image registries. It has every image whose tag is a version, except
// installers that are not supported or not published.
type Registry struct {
	mu     sync.Mutex
	images map[string]Image
	// digests has all content that Get has returned.
	digests map[string]Image
	// schematics has the text of each registered schematic, by ID.
	schematics map[string]string
}

// AddSchematic registers a schematic, as the Image Factory does, and returns its ID.
func (r *Registry) AddSchematic(text string) (string, error) {
	id, err := schematic.ID([]byte(text))
	if err != nil {
		return "", err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.schematics == nil {
		r.schematics = map[string]string{}
	}
	r.schematics[id] = text
	return id, nil
}

// Medium describes an ISO or a disk image.
func (r *Registry) Medium(version, schematicID, platform string) Image {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.customized(Image{Version: version, Schematic: schematicID, Platform: platform})
}

// customized adds the contents of the image's schematic, if that is registered.
func (r *Registry) customized(image Image) Image {
	text, registered := r.schematics[image.Schematic]
	if !registered {
		return image
	}
	image.SchematicText = text
	image.Extensions = nil
	for _, name := range schematic.Read([]byte(text)).Extensions {
		image.Extensions = append(image.Extensions, path.Base(name))
	}
	return image
}

// Set describes the images whose names end with suffix, such as ":v1.14.1". The longest suffix wins.
func (r *Registry) Set(suffix string, image Image) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.images == nil {
		r.images = map[string]Image{}
	}
	r.images[suffix] = image
}

// Get describes an image.
func (r *Registry) Get(name string) Image {
	r.mu.Lock()
	defer r.mu.Unlock()
	image, known := r.digests[name]
	if known {
		return image
	}
	for start, found := 0, false; start < len(name) && !found; start++ {
		image, found = r.images[name[start:]]
	}
	if match := imageVersion.FindStringSubmatch(name); match != nil {
		image.Version = cmp.Or(image.Version, "v"+match[1])
	}
	if match := imageSchematic.FindStringSubmatch(name); match != nil {
		image.Schematic = cmp.Or(image.Schematic, match[1])
	}
	if match := imagePlatform.FindStringSubmatch(name); match != nil {
		image.Platform = cmp.Or(image.Platform, match[1])
	}
	image = r.customized(image)
	image.PullTime = cmp.Or(image.PullTime, DefaultPullTime)
	if image.Version == "" && !strings.Contains(name, "/pause:") || strings.Contains(name, "installer") && !Simulated(image.Version) ||
		strings.HasPrefix(name, "ghcr.io/siderolabs/installer:") && talosrelease.AtLeast(image.Version, "v1.14") {
		image.Fault = Missing
	}
	image.ByDigest = name
	if colon := strings.LastIndex(name, ":"); colon >= 0 && !strings.Contains(name, "@") {
		content := fmt.Append(nil, name, image.Fault, image.Version, image.Schematic, image.Extensions, image.SchematicText, image.Platform)
		image.ByDigest = fmt.Sprintf("%s@sha256:%x", name[:colon], sha256.Sum256(content))
		if r.digests == nil {
			r.digests = map[string]Image{}
		}
		r.digests[image.ByDigest] = image
	}
	return image
}

// Simulated reports whether machines can run a Talos version.
func Simulated(version string) bool {
	return semver.Canonical(version) == version && talosrelease.AtLeast(version, talosrelease.Oldest) &&
		talosrelease.AtLeast(talosrelease.Newest, semver.MajorMinor(version))
}
