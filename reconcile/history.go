package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/statefile"
)

// publishedCommits is how many commits of the branch a status reader can put in order.
const publishedCommits = 50

// describeBranch publishes the newest commits, so that status readers need no access to Git.
func (a *Agent) describeBranch(head *gitsource.Revision) {
	if head == nil {
		return
	}
	branch := &statefile.Branch{}
	if named, is := a.source.(interface{ Branch() string }); is {
		branch.Name = named.Branch()
	}
	text := func(s string) string { return printable.Truncate(printable.Text(a.scrubber.Text(s)), 120) }
	known := a.branch.Load()
	for at := head; len(branch.Commits) < publishedCommits; {
		if known != nil && known.Commits[0].Hash == at.Commit {
			branch.Commits = append(branch.Commits, known.Commits[:min(len(known.Commits), publishedCommits-len(branch.Commits))]...)
			break
		}
		branch.Commits = append(branch.Commits, statefile.Commit{Hash: at.Commit, Subject: text(at.Subject), Author: text(at.Author)})
		if len(at.Parents) == 0 {
			break
		}
		var err error
		if at, err = a.source.At(at.Parents[0]); err != nil {
			break // The clone may be shallow.
		}
	}
	a.branch.Store(branch)
}

// historyStore is a StateStore that keeps a history; *statefile.Cluster is one.
type historyStore interface {
	LoadHistory(ctx context.Context) ([]statefile.HistoryEntry, error)
	StoreHistory(ctx context.Context, entries []statefile.HistoryEntry) error
}

// historyLog is a worker's copy of its cluster's history.
type historyLog struct {
	entries []statefile.HistoryEntry
	// epoch is the writer epoch in which it was loaded, and unstored is set while a write is due.
	epoch    uint64
	unstored bool
}

// recordHistory updates the history after a pass. A failure is retried after the next pass, and
// holds nothing up.
func (w *worker) recordHistory(ctx context.Context) {
	redacting, _ := w.state.(redactingStore)
	store, keeps := redacting.StateStore.(historyStore) // The entries are built from redacted text.
	state := w.report().State
	if !keeps || !w.owned || state == nil || !w.observed && state.Revision.Refused == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, exitWriteTimeout)
	defer cancel()
	err := w.loadHistory(ctx, store)
	if err == nil {
		w.advanceHistory(state)
		if w.history.unstored {
			err = store.StoreHistory(ctx, w.history.entries)
			w.history.unstored = err != nil
		}
	}
	if err == nil {
		delete(w.logKeys, "history")
		return
	}
	w.logOnce("history", "failed", func() { w.log.Warn("cannot update the history; retrying", "error", w.agent.scrubber.Error(err)) })
}

func (w *worker) loadHistory(ctx context.Context, store historyStore) error {
	if w.history.epoch == w.epoch {
		return nil
	}
	entries, err := store.LoadHistory(ctx)
	if _, forged := errors.AsType[*statefile.StateForgedError](err); forged {
		w.log.Warn("the history failed authentication, so a new one replaces it", "error", err)
	} else if err != nil {
		return err
	}
	w.history = historyLog{entries: entries, epoch: w.epoch}
	return nil
}

func (w *worker) advanceHistory(state *statefile.State) {
	c := status.StatusOf(state, nil)
	c.Branch = w.agent.branch.Load()
	var applied status.Applied
	if w.observed {
		spec := w.good.Cluster(w.name).Object.Spec
		applied = status.Applied{Files: fmt.Sprintf("%.8x", w.good.Declared(w.name)), Versions: fmt.Sprintf("Talos %s, Kubernetes %s", spec.TalosVersion, spec.KubernetesVersion)}
	}
	entries := status.AdvanceHistory(w.history.entries, &c, applied, core.Stamp(w.agent.clock.Now()))
	if !slices.Equal(entries, w.history.entries) {
		w.history.entries, w.history.unstored = entries, true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last.History, w.lastSuccess = w.history.entries, status.LastSuccess(entries, c.Commit(state.Revision.Applied), applied.Files)
}
