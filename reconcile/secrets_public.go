package reconcile

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema/plainvalues"
	"ichor.maesh.dev/statefile/clusterstate"
)

// publishFiles tells the scrubber the cluster's public values in a revision. A value that has left
// the plain files is hidden again, as it would be after a restart.
func (sb *secretsBundle) publishFiles(f *revisions.Contents) {
	files := f.Digest(sb.name)
	if sb.published != nil && *sb.published == files {
		return
	}
	sb.published = &files
	sb.scrubber.SetPublic("files of "+sb.name, plainvalues.OfCluster(f.Fleet, sb.name))
}

// publishMachines makes the recorded names and endpoints public. They came from plain files, and
// remedies still need them after a machine has left Git.
func (sb *secretsBundle) publishMachines(state *clusterstate.State) {
	var values []string
	for name, machine := range state.Machines {
		values = append(values, name, machine.Address, core.Host(machine.Address))
	}
	slices.Sort(values)
	sb.scrubber.SetPublic("machines of "+sb.name, values)
}
