package reconcile

import (
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile/clusterstate"
)

// pin keeps a cluster on its applied commit while it runs the operations of another.
type pin struct {
	applied, operations *gitsource.Revision
	// outdated is set once the cluster is found on other files, which ends the run.
	outdated bool
}

// selectCommits checks that the source has the commits of a run, and pins its workers if it asks for that.
func (a *Agent) selectCommits(run Run) error {
	if run.OperationsFrom == "" {
		if head, _ := a.branch.head(); head.Commit != run.Commit {
			return fmt.Errorf("the repository has moved from commit %.12s to %.12s", run.Commit, head.Commit)
		}
		return nil
	}
	applied, err := a.source.At(run.Commit)
	if err != nil {
		return fmt.Errorf("cannot read the applied commit %.12s: %w", run.Commit, err)
	}
	operations, err := a.source.At(run.OperationsFrom)
	if err != nil {
		return fmt.Errorf("cannot read the operations of commit %.12s: %w", run.OperationsFrom, err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, name := range run.Clusters {
		if a.workers[name] == nil { // The newest commit may have broken or deleted the cluster.
			a.workers[name] = newWorker(a, name)
		}
		a.workers[name].revision.pinTo(applied, operations)
	}
	return nil
}

// head returns the newest revision that the cluster may move to, and any problem with the repository.
func (sr *selectedRevision) head() (*gitsource.Revision, string) {
	if sr.pin != nil {
		return sr.pin.applied, ""
	}
	return sr.branch.head()
}

// selectPinned selects the applied commit. It fails if another process has moved the cluster since the run's plan.
func (sr *selectedRevision) selectPinned(current clusterstate.RevisionState) error {
	if current.Applied != sr.pin.applied.Commit && !sr.movePin(current.Applied) {
		sr.pin.outdated = true
		return trouble("NotDone", "the run was planned for commit %.12s, and the cluster is now on %.12s", sr.pin.applied.Commit, current.Applied)
	}
	sr.good = sr.commits.Load(sr.pin.applied)
	sr.selection = revisions.Selection{Good: sr.good, Ignored: current.NotYet, Verified: current.Verified}
	return nil
}

// movePin pins the stored commit if it has the planned files. An agent that dies may not have stored its last commit.
func (sr *selectedRevision) movePin(commit string) bool {
	stored, err := sr.source.At(commit)
	if err != nil {
		return false
	}
	history := sr.commits
	if !SameDeclaration(history.Load(stored).Fleet, history.Load(sr.pin.applied).Fleet, sr.name) {
		return false
	}
	sr.pin.applied = stored
	return true
}

func (sr *selectedRevision) pinTo(applied, operations *gitsource.Revision) {
	sr.pin = &pin{applied: applied, operations: operations}
}

// pinOutdated reports whether a pinned cluster was found on other files.
func (sr *selectedRevision) pinOutdated() bool { return sr.pin != nil && sr.pin.outdated }

// operationsAt returns the revision that supplies the operation files.
func (sr *selectedRevision) operationsAt(head *gitsource.Revision) *gitsource.Revision {
	if sr.pin != nil {
		return sr.pin.operations
	}
	return head
}
