package reconcile

import (
	"fmt"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/statefile"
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
		if head, _ := a.head(); head.Commit != run.Commit {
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
		a.workers[name].pin = &pin{applied: applied, operations: operations}
	}
	return nil
}

// head returns the newest revision that the cluster may move to, and any problem with the repository.
func (w *worker) head() (*gitsource.Revision, string) {
	if w.pin != nil {
		return w.pin.applied, ""
	}
	return w.agent.head()
}

// selectPinned selects the applied commit. It fails if another process has moved the cluster since the run's plan.
func (w *worker) selectPinned(current statefile.RevisionState) error {
	if current.Applied != w.pin.applied.Commit && !w.movePin(current.Applied) {
		w.pin.outdated = true
		return trouble("NotDone", "the run was planned for commit %.12s, and the cluster is now on %.12s", w.pin.applied.Commit, current.Applied)
	}
	w.good = w.agent.history.Load(w.pin.applied)
	w.selection = revisions.Selection{Good: w.good, Ignored: current.NotYet, Verified: current.Verified}
	return nil
}

// movePin pins the stored commit if it has the planned files. An agent that dies may not have stored its last commit.
func (w *worker) movePin(commit string) bool {
	stored, err := w.agent.source.At(commit)
	if err != nil {
		return false
	}
	history := w.agent.history
	if !SameDeclaration(history.Load(stored).Fleet, history.Load(w.pin.applied).Fleet, w.name) {
		return false
	}
	w.pin.applied = stored
	return true
}
