package imagename

import (
	"regexp"
	"strings"
)

var ReleasePrefix = regexp.MustCompile(`^v?\d+\.\d+\.\d+(-(alpha|beta|rc)\.\d+)?`)

// ReleaseOf returns the release in an image's tag: v1.36.2 for kubelet:v1.36.2-slim. It returns ""
// if the tag does not start with one. For etcd, see EtcdReleaseOf.
func ReleaseOf(image string) string {
	_, version := Split(image)
	if !strings.HasPrefix(version, "v") {
		return ""
	}
	return ReleasePrefix.FindString(version)
}

// EtcdReleaseOf is ReleaseOf for etcd, whose tags may lack the v: v3.7.1 for etcd:3.7.1-0.
func EtcdReleaseOf(image string) string {
	if release := ReleasePrefix.FindString(TagOf(image)); release != "" {
		return "v" + strings.TrimPrefix(release, "v")
	}
	return ""
}

// TagOf returns an image's tag with its digest, if any.
func TagOf(image string) string {
	_, version := Split(image)
	return version
}

// WithRelease returns the image for another release, with the same repository and suffix. It drops
// a digest, which would select the old release.
func WithRelease(image, release string) string {
	current := ReleaseOf(image)
	if current == release {
		return image
	}
	if _, version := Split(image); current != "" {
		suffix, _, _ := strings.Cut(version[len(current):], "@")
		release += suffix
	}
	return WithVersion(image, release)
}

// WithVersion replaces the version that splitImage returns.
func WithVersion(image, version string) string {
	repository, _ := Split(image)
	if strings.HasPrefix(version, "@") {
		return repository + version
	}
	return repository + ":" + version
}

// Repository returns an image's name without its tag and digest.
func Repository(image string) string {
	repository, _ := Split(image)
	return repository
}

// Split takes repository and version apart: the tag with its digest, or the digest with its @ alone.
func Split(image string) (repository, version string) {
	name, digest, hasDigest := strings.Cut(image, "@")
	colon := strings.LastIndex(name, ":")
	if colon > strings.LastIndex(name, "/") {
		version = name[colon+1:]
		if hasDigest {
			version += "@" + digest
		}
		return name[:colon], version
	}
	if hasDigest {
		return name, "@" + digest
	}
	return name, ""
}
