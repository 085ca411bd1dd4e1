package revisions

import (
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/validate"
)

// passesSpotCheck searches a change to patches for secrets, and renders one of its machines for each role.
// It misses a mistake that shows only together with another machine's own settings.
func (b *backlog) passesSpotCheck(base, revision *gitsource.Revision) bool {
	h := b.history
	change := h.change(base, revision)
	if len(change.secrets.Of(b.cluster)) > 0 {
		return false
	}
	if !change.render[b.cluster] {
		return true
	}
	before, after := h.LoadToCompare(base), h.Load(revision)
	sample := after.sampleOfChange(before, b.cluster)
	identities, _ := h.config.Identities() // The caller of Select has checked them.
	findings, err := validate.NewConfigFindings(before.withMachines(b.cluster, sample), after.withMachines(b.cluster, sample), b.cluster, identities)
	return err == nil && len(findings) == 0
}

// sampleOfChange returns, for each patch file that differs in an earlier revision, the first machine of each role that uses it.
func (c *Contents) sampleOfChange(earlier *Contents, name string) map[string]bool {
	type use struct {
		file string
		role schema.Role
	}
	cluster := c.Cluster(name)
	patches := cluster.Object.Spec.Patches
	seen, sample := map[use]bool{}, map[string]bool{}
	add := func(m *schema.TalosMachine, source *schema.Source, patches []schema.Patch) {
		for _, patch := range patches {
			u := use{beside(source, patch.File), m.Spec.Role}
			if patch.File == "" || seen[u] || !render.PatchApplies(cluster.Object, m, patch) {
				continue
			}
			seen[u] = true
			if contentID(c.Fleet.Tree, u.file) != contentID(earlier.Fleet.Tree, u.file) {
				sample[m.Metadata.Name] = true
			}
		}
	}
	for _, m := range cluster.Machines {
		ofRole := patches.Worker
		if m.Spec.Role == schema.RoleControlPlane {
			ofRole = patches.ControlPlane
		}
		add(m, &cluster.Object.Source, slices.Concat(patches.All, ofRole))
		add(m, &m.Source, m.Spec.Patches)
	}
	return sample
}

// withMachines returns a fleet with a cluster and some of its machines.
func (c *Contents) withMachines(cluster string, names map[string]bool) *schema.Fleet {
	fleet := c.only(map[string]bool{cluster: true})
	fleet.Machines = xslices.Filter(fleet.Machines, func(m *schema.TalosMachine) bool { return names[m.Metadata.Name] })
	return fleet
}
