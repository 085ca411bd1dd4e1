package upgrade

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// Results of compareComponent.
const (
	behind = -1
	ahead  = 1
)

// NeedsInstall reports whether a machine is known to be behind its target. request may be nil.
func NeedsInstall(seen core.Seen, request *clusterstate.UpgradeRequest) bool {
	target := seen.Config.Installer
	switch {
	case target.Image == "" || seen.TalosVersion == "" || core.TalosAhead(seen):
		return false
	case seen.TalosVersion != target.Version || target.SameSchematic(seen.Installation) == fact.No:
		return true
	}
	return target.Schematic == "" && request != nil && request.From != "" && imagename.WithRelease(request.From, target.Version) != target.Image
}

// compareComponent compares the release in the active config with Git's. It returns 0 if either is
// not known, or if the config rollout changes it.
func compareComponent(seen core.Seen, c render.Component) int {
	from, to := seen.Config.Images.Of(c), seen.Config.Targets.Of(c)
	if from == to || seen.Config.VersionIsConfig {
		return 0
	}
	if from, to = imagename.ReleaseOf(from), imagename.ReleaseOf(to); from == "" || to == "" {
		return 0
	}
	return semver.Compare(from, to)
}

func hasComponent(seen core.Seen, order int) bool {
	return slices.ContainsFunc(core.KubernetesComponents, func(c render.Component) bool { return compareComponent(seen, c) == order })
}

// minor returns 13 for v1.13.6, and 0 for an invalid version.
func minor(version string) int {
	_, text, _ := strings.Cut(semver.MajorMinor(version), ".")
	n, _ := strconv.Atoi(text)
	return n
}

// unsupportedKubernetes returns a release among the images that a Talos version does not support, or "".
func unsupportedKubernetes(version string, images render.Images) string {
	for _, c := range []render.Component{render.APIServer, render.Kubelet} {
		if release := imagename.ReleaseOf(images.Of(c)); release != "" && talosrelease.CheckKubernetes(version, release) != nil {
			return release
		}
	}
	return ""
}

// RaisesVersion reports whether Git declares a newer Talos or Kubernetes than a machine runs.
func RaisesVersion(seen core.Seen) bool {
	return seen.TalosVersion != "" && semver.Compare(seen.Config.Installer.Version, seen.TalosVersion) > 0 || hasComponent(seen, behind)
}

// UpToDate reports whether a machine runs the Talos and Kubernetes versions in Git.
func UpToDate(seen core.Seen) bool {
	return core.RunsInstaller(seen, seen.Config.Installer) && !hasComponent(seen, behind) && !hasComponent(seen, ahead)
}
