// Package manifests selects the bootstrap manifests that Ichor syncs.
package manifests

import (
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// Select divides a control plane's manifests according to rollout.manifests.
func Select(all []talos.Manifest, policy string) (m kube.Manifests) {
	for _, one := range all {
		if policy == schema.ManifestsAll || policy == schema.ManifestsBuiltin && one.Builtin() {
			m.Selected = append(m.Selected, one.Objects...)
		} else {
			m.Others = append(m.Others, one.Objects...)
		}
	}
	return m
}

// KeptForKubeProxy reports whether a leftover is one of kube-proxy's objects that run nothing. They
// stay after its removal.
func KeptForKubeProxy(leftover string) bool {
	name := leftover[strings.LastIndex(leftover, "/")+1:]
	return strings.HasPrefix(name, "kube-proxy") && !strings.Contains(leftover, "DaemonSet")
}

// Describe lists the objects that a sync leaves alone, or returns "".
func Describe(report kube.ManifestReport) string {
	var parts []string
	if len(report.Leftovers) > 0 {
		parts = append(parts, "no longer in any manifest, and not deleted: "+list(report.Leftovers))
	}
	if len(report.Missing) > 0 {
		parts = append(parts, "deleted, and Talos does not create them again: "+list(report.Missing))
	}
	if len(report.Skipped) > 0 {
		parts = append(parts, "managed by another tool, and not synced: "+list(report.Skipped))
	}
	return strings.Join(parts, "; ")
}

func list(names []string) string {
	return plural.List(names, 20)
}
