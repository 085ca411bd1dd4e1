package reconcile

import (
	"context"
	"time"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	// maxUnstored is how long the state may name an older commit. It bounds the commits that the
	// next agent validates again.
	maxUnstored = time.Hour
	// exitWriteTimeout bounds the write of such a commit when the agent stops.
	exitWriteTimeout = 5 * time.Second
)

// unstoredCommit is a commit that the cluster is on although its state names an older one. The
// cluster's files are the same in both, so the commit alone is not worth a write. If the agent
// dies, the next one validates the commits in between again.
type unstoredCommit struct {
	clusterstate.RevisionDetails
	// since is when the state first fell behind.
	since time.Time
}

// apply returns the cluster's revision, given the stored one. The receiver may be nil.
func (u *unstoredCommit) apply(stored clusterstate.RevisionState) clusterstate.RevisionState {
	if u == nil || stored.Applied != u.Stored {
		return stored
	}
	stored.Applied, stored.Verified = u.Applied, ""
	if stored.Refused == nil {
		stored.Observed = u.Applied
	}
	return stored
}

// applyToState returns a state, which may be nil, with the cluster's revision.
func (u *unstoredCommit) applyToState(stored *clusterstate.State) *clusterstate.State {
	if u == nil || stored == nil {
		return stored
	}
	state := *stored
	state.Revision = u.apply(stored.Revision)
	return &state
}

// details returns what status readers need to show the commit, or nil.
func (u *unstoredCommit) details() *clusterstate.RevisionDetails {
	if u == nil {
		return nil
	}
	return &u.RevisionDetails
}

// skipWrite takes the new commit out of a plan that changes nothing else, and remembers it.
// A verified commit is always stored: after a crash, its key may have expired or been removed.
func (sr *selectedRevision) skipWrite(state *clusterstate.State, plan core.Plan) {
	stored, next, now := state.Revision, plan.Next.Revision, sr.clock.Now()
	if sr.mode.single || sr.verifiesCommits || next.Applied == stored.Applied || next.Refused != nil || !sr.filesUnchanged(state) {
		return
	}
	unstored := unstoredCommit{clusterstate.RevisionDetails{Stored: stored.Applied, Applied: next.Applied}, now}
	if u := sr.unstored; u != nil && u.Stored == stored.Applied {
		if now.Sub(u.since).Abs() >= maxUnstored {
			return
		}
		unstored.since = u.since
	}
	r := &plan.Next.Revision
	r.Applied, r.Observed, r.Verified = stored.Applied, stored.Observed, stored.Verified
	if plan.Busy = false; !core.Idle(plan, state) {
		plan.Next.Revision = next
		return
	}
	sr.unstored = &unstored
}

// filesUnchanged reports whether the cluster's files are the same in the selected revision and in
// the one that the state names.
func (sr *selectedRevision) filesUnchanged(state *clusterstate.State) bool {
	commit := state.Revision.Applied
	if commit == sr.good.Revision.Commit {
		return true
	}
	if sr.storedFiles.commit != commit {
		revision, err := sr.source.At(commit)
		if err != nil {
			return false
		}
		sr.storedFiles = clusterFiles{commit, sr.commits.Load(revision).Digest(sr.name)}
	}
	return sr.storedFiles.digest == sr.good.Digest(sr.name)
}

// clusterFiles identifies a cluster's files at a commit.
type clusterFiles struct {
	commit string
	digest revisions.Digest
}

// storeUnstored writes the cluster's commit to the state. It is called when the agent stops.
func (sr *selectedRevision) storeUnstored() {
	if sr.unstored == nil || !sr.writer.owns() {
		return
	}
	if state := sr.secrets.knownState(); state == nil || state.Revision.Applied != sr.unstored.Stored {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), exitWriteTimeout)
	defer cancel()
	if err := sr.writer.storeRevision(ctx, sr.unstored.apply); err != nil {
		sr.log.Warn("cannot store the applied commit; the next agent validates it again", "error", err)
	}
}

// noteStored forgets the unstored commit once the state has moved on.
func (sr *selectedRevision) noteStored(state *clusterstate.State) {
	if sr.unstored != nil && sr.unstored.Stored != state.Revision.Applied {
		sr.unstored = nil
	}
}

// withCommit returns a stored state, which may be nil, with the commit that the cluster is on.
func (sr *selectedRevision) withCommit(stored *clusterstate.State) *clusterstate.State {
	return sr.unstored.applyToState(stored)
}

func (sr *selectedRevision) unstoredDetails() *clusterstate.RevisionDetails {
	return sr.unstored.details()
}
