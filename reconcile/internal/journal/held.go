package journal

import (
	"cmp"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
)

// origin is what brought the change of a held commit. That commit is the one that was applied when
// the change was sent, so it may have changed nothing itself.
type origin struct {
	// files identifies the cluster's files at that commit, as its history does.
	files string
	// candidates have changed machines between the last success and that commit, the newest first.
	candidates []edit
	// causes are the candidates that the failing machines have been sent. Any of them may be at
	// fault, because a fault can show late.
	causes []edit
	// revert is what undoes the causes at the applied commit.
	revert revert
}

// TraceHolds finds the origin of each commit that has a finding. It does so before the status shows
// the hold, because a reader sees the state sooner than the heartbeat.
func (t *Tracer) TraceHolds(state *clusterstate.State, history []clusterstate.HistoryEntry) {
	known := t.origins
	t.origins = map[string]origin{}
	for _, commit := range trial.SuspectCommits(state.Trial) {
		found, traced := known[commit]
		if !traced {
			found = t.originOf(commit, history)
		}
		causes := causesAmong(found.candidates, trial.MachinesHolding(state.Trial, commit), status.UpgradeWaits(state))
		if !slices.Equal(commitsOf(causes), commitsOf(found.causes)) {
			found.causes = causes
			found.revert = revert{}
		}
		t.origins[commit] = t.withRevert(found)
	}
}

// originOf returns the zero origin if the clone or the history no longer has the commit.
func (t *Tracer) originOf(hash string, history []clusterstate.HistoryEntry) origin {
	commit, err := t.Source.At(hash)
	if err != nil {
		return origin{}
	}
	found := origin{files: t.FilesOf(commit)}
	previous, good := filesBefore(history, found.files)
	if previous == "" {
		return found
	}
	pushed := t.editsSince(previous, commit)
	edits := t.editsSince(good, commit)
	// If nothing else is left, the held commit is a revert that has not repaired the workloads.
	if left := t.withoutReverts(edits); slices.ContainsFunc(left, func(e edit) bool { return len(e.Edits()) > 0 }) {
		edits = left
	}
	found.candidates = xslices.Filter(edits, func(e edit) bool {
		// A revert must not undo a pause, a retention or a CA rotation that was committed in the meantime.
		return len(e.Edits()) > 0 && (len(e.Management) == 0 || slices.Contains(commitsOf(pushed), e.commit))
	})
	return found
}

// causesAmong returns the edits that have been sent to any of the machines. If there is none, the
// fault has spread from another machine, so it returns all that have been sent.
func causesAmong(edits []edit, machines []string, upgradeWaits bool) []edit {
	sentTo := func(e edit) []string {
		if upgradeWaits {
			return e.Config
		}
		return e.Machines()
	}
	if own := xslices.Filter(edits, func(e edit) bool { return core.ContainsAny(sentTo(e), machines) }); len(own) > 0 {
		return own
	}
	return xslices.Filter(edits, func(e edit) bool { return len(sentTo(e)) > 0 })
}

func commitsOf(edits []edit) []string {
	return xslices.Map(edits, func(e edit) string { return e.commit })
}

// filesBefore returns the files that were applied before the push of the held ones, and those that had last
// succeeded then. If none had, as after an adoption, good are the first ones that were applied.
func filesBefore(history []clusterstate.HistoryEntry, held string) (previous, good string) {
	var lastGood string
	applied := xslices.Filter(history, func(e clusterstate.HistoryEntry) bool { return e.Files != "" })
	for n, e := range applied {
		if e.Files == held {
			previous, good = filesBeforePush(applied[:n], cmp.Or(e.Tip, e.Hash)), lastGood
		} else if lastGood == "" || e.Result == clusterstate.ResultSuccess {
			lastGood = e.Files
		}
	}
	return previous, good
}

// filesBeforePush returns the files of the last entry that did not arrive with tip, or "".
func filesBeforePush(applied []clusterstate.HistoryEntry, tip string) string {
	for _, e := range slices.Backward(applied) {
		if e.Tip == "" || e.Tip != tip {
			return e.Files
		}
	}
	return ""
}

// ExplainHolds tells a decision which commits its advice is to name, and which of them Git has reverted.
// read returns the stored history.
func (t *Tracer) ExplainHolds(state *clusterstate.State, in *core.Input, read func() ([]clusterstate.HistoryEntry, error)) {
	if t.origins == nil && len(trial.SuspectCommits(state.Trial)) > 0 {
		// Without the history, the advice names the held commit itself until the next pass.
		if history, err := read(); err == nil {
			t.TraceHolds(state, history)
		}
	}
	in.Workloads.Origins = map[string]string{}
	for commit, found := range t.origins {
		t.origins[commit] = t.withRevert(found)
		if t.origins[commit].revert.done {
			in.Workloads.Reverted = append(in.Workloads.Reverted, commit)
		}
		if len(found.causes) > 0 {
			in.Workloads.Origins[commit] = found.causes[0].commit
		}
	}
}

// HeldCommits returns the commits that the status shows as held, if their files are known.
func (t *Tracer) HeldCommits(state *clusterstate.State) (held []status.HeldCommit) {
	for _, commit := range trial.HeldCommits(state) {
		if digest := t.origins[commit].files; digest != "" {
			held = append(held, status.HeldCommit{Hash: commit, Files: digest})
		}
	}
	return held
}

// causesOfHolds returns the value of Suspects.Held.
func (t *Tracer) causesOfHolds() map[string][]string {
	causes := map[string][]string{}
	for commit, found := range t.origins {
		if len(found.causes) > 0 {
			causes[commit] = commitsOf(found.causes)
		}
	}
	if len(causes) == 0 {
		return nil
	}
	return causes
}

// Reverts returns the commits to revert for each hold and for the refusal, which may be nil. It returns nil if there are none.
func (t *Tracer) Reverts(refused *clusterstate.RefusedRevision) *statefile.HeldChanges {
	changes := statefile.HeldChanges{}
	for commit, found := range t.origins {
		if len(found.revert.commits) > 0 {
			changes[commit] = found.revert.commits
		}
	}
	if commits := t.revertOfRefusal(refused); len(commits) > 0 {
		changes[refused.Commit] = commits
	}
	if len(changes) == 0 {
		return nil
	}
	return &changes
}
