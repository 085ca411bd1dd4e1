package validate

import (
	"iter"
	"slices"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
)

// History yields the fleets of the commits before a base, newest first. If files are named, it
// needs to load only those. A nil History has no commits.
type History func(files ...string) iter.Seq[*schema.Fleet]

func (h History) fleets(files ...string) iter.Seq[*schema.Fleet] {
	if h == nil {
		return func(func(*schema.Fleet) bool) {}
	}
	return h(files...)
}

// configs yields the rendered configs of a cluster at each earlier commit that changed them.
func (h History) configs(cluster string, identities *sealed.Identities, depth depth) iter.Seq[*configs] {
	return func(yield func(*configs) bool) {
		last := ""
		for fleet := range h.fleets() {
			fleet = OnlyCluster(fleet, cluster)
			inputs := renderInputs(fleet)
			if inputs == last {
				continue
			}
			last = inputs
			if rendered, err := renderConfigs(fleet, identities, depth); err != nil || !yield(rendered) {
				return
			}
		}
	}
}

// Repair returns base with the last readable version of each cluster and machine in the files that
// have problems. Otherwise a commit that fixes a typo could change anything in the same document.
func (h History) Repair(base *schema.Fleet, problems []schema.Problem) *schema.Fleet {
	repaired := *base
	repaired.Clusters, repaired.Machines = slices.Clone(base.Clusters), slices.Clone(base.Machines)
	done := map[string]bool{"": true}
	for _, problem := range problems {
		if done[problem.File] {
			continue
		}
		done[problem.File] = true
		for earlier := range h.fleets(problem.File) {
			if earlier.Files > 0 && (len(earlier.Broken) > 0 || Objects(earlier) == 0) {
				continue
			}
			addMissing(&repaired, earlier)
			break
		}
	}
	return &repaired
}

func addMissing(to, from *schema.Fleet) {
	for _, c := range from.Clusters {
		if to.Cluster(c.Metadata.Name) == nil {
			to.Clusters = append(to.Clusters, c)
		}
	}
	for _, m := range from.Machines {
		if !slices.ContainsFunc(to.MachinesOf(m.Spec.ClusterRef.Name), func(known *schema.TalosMachine) bool { return known.Metadata.Name == m.Metadata.Name }) {
			to.Machines = append(to.Machines, m)
		}
	}
}
