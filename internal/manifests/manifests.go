// Package manifests selects the bootstrap manifests that Ichor syncs.
package manifests

import (
	"fmt"
	"regexp"
	"strings"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
)

// builtinID matches the manifests that Talos renders itself. The ID of a user's manifest is 99-NAME
// or a priority followed by a URL.
var builtinID = regexp.MustCompile(`^[01]\d-[a-z0-9-]+$`)

// Select divides a control plane's manifests according to rollout.manifests.
func Select(all []talos.Manifest, policy string) (m kube.Manifests) {
	for _, one := range all {
		if policy == schema.ManifestsAll || policy == schema.ManifestsBuiltin && builtinID.MatchString(one.ID) {
			m.Selected = append(m.Selected, one.Objects...)
		} else {
			m.Others = append(m.Others, one.Objects...)
		}
	}
	return m
}

// Describe lists the objects that a sync leaves alone, or returns "".
func Describe(report kube.ManifestReport) string {
	var parts []string
	if len(report.Leftovers) > 0 {
		parts = append(parts, "no longer in any manifest, and not deleted: "+list(report.Leftovers))
	}
	if len(report.Skipped) > 0 {
		parts = append(parts, "managed by another tool, and not synced: "+list(report.Skipped))
	}
	return strings.Join(parts, "; ")
}

func list(names []string) string {
	const limit = 20
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}
