package reconcile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
)

// describeVersions names the versions that Git declares, including those of single machines.
func describeVersions(c Cluster) string {
	spec := c.Object.Spec
	overrides := map[string][]string{}
	others := len(c.Machines) == 0
	for _, m := range c.Machines {
		if version := m.Spec.TalosVersion; version != "" && version != spec.TalosVersion {
			overrides[version] = append(overrides[version], m.Metadata.Name)
		} else {
			others = true
		}
	}
	var versions []string
	for _, version := range slices.Sorted(maps.Keys(overrides)) {
		versions = append(versions, version+" on "+plural.List(overrides[version], 3))
	}
	switch {
	case len(versions) == 0:
		versions = []string{spec.TalosVersion}
	case others:
		versions = append(versions, spec.TalosVersion+" elsewhere")
	}
	return fmt.Sprintf("Talos %s, Kubernetes %s", strings.Join(versions, " and "), spec.KubernetesVersion)
}
