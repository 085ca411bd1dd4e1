package reconcile

import (
	"slices"

	"ichor.maesh.dev/internal/plainvalues"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/statefile"
)

// publishFiles tells the scrubber the cluster's public values in a revision. A value that has left
// the plain files is hidden again, as it would be after a restart.
func (w *worker) publishFiles(f *revisions.Contents) {
	files := f.Digest(w.name)
	if w.published != nil && *w.published == files {
		return
	}
	w.published = &files
	w.agent.scrubber.SetPublic("files of "+w.name, plainvalues.OfCluster(f.Fleet, w.name))
}

// publishMachines makes the recorded names and endpoints public. They came from plain files, and
// remedies still need them after a machine has left Git.
func (w *worker) publishMachines(state *statefile.State) {
	var values []string
	for name, machine := range state.Machines {
		values = append(values, name, machine.Address, core.Host(machine.Address))
	}
	slices.Sort(values)
	w.agent.scrubber.SetPublic("machines of "+w.name, values)
}
