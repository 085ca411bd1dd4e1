package reconcile

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/teamfile"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/internal/announce"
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
	branch := &statefile.Branch{Checkout: a.config.WatchesCheckout, Protected: teamfile.ProtectsBranch(head.Tree)}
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

// journalStore is a StateStore that keeps a journal; *statefile.Cluster is one.
type journalStore interface {
	LoadJournal(ctx context.Context) (statefile.Journal, error)
	StoreJournal(ctx context.Context, journal statefile.Journal) error
}

// historyLog is a worker's copy of its cluster's journal.
type historyLog struct {
	statefile.Journal
	// epoch is the writer epoch in which it was loaded, and unstored is set while a write is due.
	epoch    uint64
	unstored bool
}

// recordHistory updates the journal after a pass, and sends the notifications that follow from it.
// They are sent first, so that a crash repeats a message instead of losing it. A failure is retried
// after the next pass, and holds nothing up.
func (w *worker) recordHistory(ctx context.Context) {
	redacting, _ := w.state.(redactingStore)
	store, keeps := redacting.StateStore.(journalStore) // The journal is built from redacted text.
	state := w.report().State
	if !keeps || !w.owned || state == nil || !w.observed && state.Revision.Refused == nil && state.Ready.Reason != "NoCluster" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, exitWriteTimeout)
	defer cancel()
	err := w.loadHistory(ctx, store)
	if err == nil {
		w.advanceHistory(state)
		if w.history.unstored {
			err = store.StoreJournal(ctx, w.history.Journal)
			w.history.unstored = err != nil
		}
	}
	w.mu.Lock()
	w.historyErr = err
	w.mu.Unlock()
	if err == nil {
		delete(w.logKeys, "history")
		return
	}
	w.logOnce("history", "failed", func() { w.log.Warn("cannot update the history; retrying", "error", w.agent.scrubber.Error(err)) })
}

func (w *worker) loadHistory(ctx context.Context, store journalStore) error {
	if w.history.epoch == w.epoch {
		return nil
	}
	journal, err := store.LoadJournal(ctx)
	if _, forged := errors.AsType[*statefile.StateForgedError](err); forged {
		w.log.Warn("the history failed authentication, so a new one replaces it", "error", err)
	} else if err != nil {
		return err
	}
	// If no other agent came in between, this process knows more than it could store.
	if w.history.unstored && w.history.epoch+1 == w.epoch {
		w.history.epoch = w.epoch
		return nil
	}
	w.history = historyLog{Journal: journal, epoch: w.epoch}
	return nil
}

func (w *worker) advanceHistory(state *statefile.State) {
	now, next := core.Stamp(w.agent.clock.Now()), w.history.Journal
	c := status.StatusOf(state, nil)
	c.Branch = w.agent.branch.Load()
	var applied status.Applied
	if w.observed {
		applied = status.Applied{Files: fmt.Sprintf("%.8x", w.good.Declared(w.name)), Versions: describeVersions(w.good.Cluster(w.name))}
		w.traceHolds(state, next.Entries)
		applied.Held = w.heldCommits(state)
		applied.Workloads = w.good.Cluster(w.name).Object.Spec.Rollout.Workloads
		status.AddWorkloads(&c, w.details)
		next.Reverts = status.AdvanceReverts(next.Reverts, &c, now)
		status.AddSchedules(&c, w.good.Cluster(w.name).Backups)
	}
	next.Entries = status.AdvanceHistory(next.Entries, &c, applied, now)
	lastSuccess := status.LastSuccess(next.Entries, c.Commit(state.Revision.Applied), applied.Files)
	c.History, c.Reverts, c.Sync.LastSuccessful = next.Entries, next.Reverts, lastSuccess
	c.Freshness, c.ForgeProblem = &status.Freshness{ConfirmedAt: status.OptionalTime(now)}, w.agent.forgeProblem()
	c.Runner = status.RunnerOf(w.agent.runner, c.Branch)
	c.Suspect = w.suspectCommit(next.Entries)
	c.HeldChanges = w.changesOfHeld()
	c.Assess()
	changed := w.changedSettings(&c)
	if w.agent.config.Notify != nil {
		var messages []Notification
		next.Notices, messages = announce.Cluster(next.Notices, announce.Observation{Status: &c, State: state, Current: w.observed, Now: now})
		w.agent.notify(messages)
	}
	if !reflect.DeepEqual(next, w.history.Journal) {
		w.history.Journal, w.history.unstored = next, true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.last.History, w.last.Reverts, w.lastSuccess = w.history.Entries, w.history.Reverts, lastSuccess
	w.toRevert = c.Suspect
	w.heldChanges = c.HeldChanges
	w.changed = changed
	w.starts = status.AdvanceStarts(w.starts, &c, now)
}
