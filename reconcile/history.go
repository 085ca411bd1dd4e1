package reconcile

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"ichor.maesh.dev/problem/notice"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/internal/journal"
	"ichor.maesh.dev/reconcile/report/announce"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// journalTimeout bounds one request for the journal. It excludes describing commits, which can take longer.
const journalTimeout = 5 * time.Second

// journalStore is a StateStore that keeps a journal; *statefile.Cluster is one.
type journalStore interface {
	LoadJournal(ctx context.Context) (clusterstate.Journal, error)
	StoreJournal(ctx context.Context, stored clusterstate.Journal) error
}

// journalStore returns the store without its redaction, because the journal is built from redacted text.
func (sb *secretsBundle) journalStore() (store journalStore, keeps bool) {
	redacting, _ := sb.store.(redactingStore)
	store, keeps = redacting.StateStore.(journalStore)
	return store, keeps
}

// readJournal returns the stored entries, which a worker has no copy of until its first pass has ended.
// A forged journal counts as empty.
func (sb *secretsBundle) readJournal(ctx context.Context) ([]clusterstate.HistoryEntry, error) {
	store, keeps := sb.journalStore()
	if !keeps {
		return nil, nil
	}
	stored, err := store.LoadJournal(ctx)
	if _, forged := errors.AsType[*statefile.StateForgedError](err); err != nil && !forged {
		return nil, fmt.Errorf("reading the history: %w", err)
	}
	return stored.Entries, nil
}

// historyLog is a worker's copy of its cluster's journal.
type historyLog struct {
	clusterstate.Journal
	// epoch is the writer epoch in which it was loaded, and unstored is set while a write is due.
	epoch    uint64
	unstored bool
}

// historyKeeper keeps a cluster's journal, and finds the commits that its problems point to.
type historyKeeper struct {
	*scope
	secrets  *secretsBundle
	writer   *stateWriter
	revision *selectedRevision
	reports  *reportBoard

	tracer   *journal.Tracer
	branch   *watchedBranch
	notifier notifier

	journal historyLog
}

func (hk *historyKeeper) entries() clusterstate.Journal { return hk.journal.Journal }

func (hk *historyKeeper) recorded() []clusterstate.HistoryEntry { return hk.journal.Entries }

// explainHolds tells a decision which commits are behind each hold.
func (hk *historyKeeper) explainHolds(ctx context.Context, state *clusterstate.State, in *core.Input) {
	hk.tracer.ExplainHolds(state, in, func() ([]clusterstate.HistoryEntry, error) { return hk.secrets.readJournal(ctx) })
}

// revertText returns the words for a revert if the suspects are too many to list, or else "". It does not use the
// published suspects, because the first pass after a backlog can already log a failure.
func (hk *historyKeeper) revertText(ctx context.Context, state *clusterstate.State) string {
	if state.Revision.Refused != nil {
		return ""
	}
	entries := hk.recorded()
	if hk.journal.epoch != hk.writer.writerEpoch() {
		ctx, cancel := context.WithTimeout(ctx, journalTimeout)
		defer cancel()
		entries, _ = hk.secrets.readJournal(ctx) // record reports a history that cannot be read.
	}
	if suspects := hk.tracer.Suspects(entries); suspects != nil && suspects.TooManySince != "" {
		return status.DescribeRevertSince(suspects.TooManySince)
	}
	return ""
}

// record updates the journal after a pass, and sends the notifications that follow from it.
// They are sent first, so that a crash repeats a message instead of losing it. A failure is retried
// after the next pass, and holds nothing up.
func (hk *historyKeeper) record(ctx context.Context) {
	store, keeps := hk.secrets.journalStore()
	state := hk.reports.report().State
	if !keeps || !hk.writer.owns() || state == nil || !hk.reports.hasObserved() && state.Revision.Refused == nil && readout.Of(state.Ready).Reason != "NoCluster" {
		return
	}
	err := hk.load(ctx, store)
	if err == nil {
		hk.advance(state)
		err = hk.save(ctx, store)
	}
	hk.reports.noteHistoryError(err)
	if err == nil {
		hk.resetLog("history")
		return
	}
	hk.logOnce("history", "failed", func() { hk.log.Warn("cannot update the history; retrying", "error", hk.scrubber.Error(err)) })
}

func (hk *historyKeeper) load(ctx context.Context, store journalStore) error {
	if hk.journal.epoch == hk.writer.writerEpoch() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	stored, err := store.LoadJournal(ctx)
	if _, forged := errors.AsType[*statefile.StateForgedError](err); forged {
		hk.log.Warn("the history failed authentication, so a new one replaces it", "error", err)
	} else if err != nil {
		return err
	}
	// If no other agent came in between, this process knows more than it could store.
	if hk.journal.unstored && hk.journal.epoch+1 == hk.writer.writerEpoch() {
		hk.journal.epoch = hk.writer.writerEpoch()
		return nil
	}
	hk.journal = historyLog{Journal: stored, epoch: hk.writer.writerEpoch()}
	return nil
}

func (hk *historyKeeper) save(ctx context.Context, store journalStore) error {
	if !hk.journal.unstored {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, journalTimeout)
	defer cancel()
	err := store.StoreJournal(ctx, hk.journal.Journal)
	hk.journal.unstored = err != nil
	return err
}

func (hk *historyKeeper) advance(state *clusterstate.State) {
	now, next := core.Stamp(hk.clock.Now()), hk.journal.Journal
	c := status.StatusOf(state, nil)
	c.Branch = hk.branch.described.Load()
	var applied status.Applied
	if hk.reports.hasObserved() {
		head := hk.revision.contents().Revision
		next.Entries = status.AddCommits(next.Entries, hk.tracer.NewCommits(next.Entries, state), head.Commit, now)
		applied = status.Applied{Files: hk.tracer.FilesOf(head), Versions: journal.DescribeVersions(hk.revision.contents().Cluster(hk.name))}
		applied.Fates = hk.tracer.FatesOf(next.Entries)
		applied.InheritsRefusal = hk.tracer.InheritsRefusal(state.Revision.Refused)
		hk.tracer.TraceHolds(state, next.Entries)
		c.Suspects = hk.tracer.Suspects(next.Entries)
		applied.Held = hk.tracer.HeldCommits(state)
		applied.Workloads = hk.revision.contents().Cluster(hk.name).Object.Spec.Rollout.Workloads
		status.AddProblemDetails(&c, hk.reports.lastDetails())
		next.Reverts = status.AdvanceReverts(next.Reverts, &c, now)
		status.AddSchedules(&c, hk.revision.contents().Cluster(hk.name).Backups)
	}
	next.Entries = status.AdvanceHistory(next.Entries, &c, applied, now)
	lastSuccess := status.LastSuccess(next.Entries, c.Commit(state.Revision.Applied), applied.Files)
	c.History, c.Reverts, c.Sync.LastSuccessful = next.Entries, next.Reverts, lastSuccess
	c.Freshness, c.ForgeProblem = &status.Freshness{ConfirmedAt: status.OptionalTime(now)}, hk.notifier.forgeProblem()
	c.Runner = status.RunnerOf(hk.mode.runner, c.Branch)
	c.Suspects = hk.tracer.Suspects(next.Entries)
	c.HeldChanges = hk.tracer.Reverts(state.Revision.Refused)
	c.Pulls = journal.PullsOf(next.Entries)
	c.Assess()
	changed := hk.tracer.ChangedSettings(&c)
	if hk.notifier.send != nil {
		var messages []notice.Message
		next.Notices, messages = announce.Cluster(next.Notices, announce.Observation{Status: &c, State: state, Current: hk.reports.hasObserved(), Now: now})
		hk.notifier.notify(messages)
	}
	if !reflect.DeepEqual(next, hk.journal.Journal) {
		hk.journal.Journal, hk.journal.unstored = next, true
	}
	hk.reports.noteHistory(&c, hk.journal.Journal, lastSuccess, changed, now)
}
