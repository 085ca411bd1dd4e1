package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// selectedRevision is the commit that a cluster is on.
type selectedRevision struct {
	*scope
	secrets *secretsBundle
	writer  *stateWriter

	source  Source
	commits *revisions.History
	branch  *watchedBranch
	keys    *keyring
	// These follow from the agent's Config.
	singleAgent, takesBackups, verifiesCommits bool

	// good is the newest valid revision, or nil if it must be selected again.
	good *revisions.Contents
	// selection is the last result of selecting a revision, for the applied and newest commits in selectedFor.
	selection   revisions.Selection
	selectedFor [2]string
	// historyUnread is set if that selection lacked the history, so it may have refused a revert.
	historyUnread bool
	// storedFiles are the cluster's files at the commit that the state names.
	storedFiles clusterFiles
	unstored    *unstoredCommit
	// earlier is why the bundle was opened from an older commit that the cluster may never have had.
	// No state is created from such a bundle.
	earlier string
	// pin is nil unless the run must leave the cluster on its commit.
	pin *pin
}

func (sr *selectedRevision) contents() *revisions.Contents { return sr.good }

// steps returns the commits that were validated on the way to the selected revision and beyond, oldest first.
func (sr *selectedRevision) steps() []revisions.Step {
	if sr.selection.Good != sr.good {
		return nil
	}
	return sr.selection.Steps
}

// forget makes the next pass select a revision again, so that a newer commit can correct this one.
func (sr *selectedRevision) forget() { sr.good = nil }

// assume selects a revision without validating it.
func (sr *selectedRevision) assume(contents *revisions.Contents) { sr.good = contents }

// whyProvisional returns why no state may be created from the opened bundle, or "".
func (sr *selectedRevision) whyProvisional() string { return sr.earlier }

// outdatedBy reports whether a commit was validated against stored versions, and the nodes now report others.
func (sr *selectedRevision) outdatedBy(state, next *clusterstate.State) bool {
	return sr.selection.OutdatedBy(state, next)
}

// choose validates the commits up to head and selects the newest valid one. Latest is
// the state with the newest evidence.
func (sr *selectedRevision) choose(ctx context.Context, state, latest *clusterstate.State, head *gitsource.Revision, gitProblem string) error {
	current := sr.unstored.apply(state.Revision)
	if sr.good != nil && sr.good.Revision.Commit != current.Applied {
		sr.good = nil
	}
	if _, err := sr.keys.identities(); err != nil { // encrypted patches would pass unchecked
		return trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	if sr.pin != nil {
		return sr.selectPinned(current)
	}
	if sr.selection.OutdatedBy(state, latest) || sr.historyUnread {
		sr.selection = revisions.Selection{}
	}
	span, now := [2]string{current.Applied, head.Commit}, state.Time(sr.clock.Now())
	if sr.selectedFor != span || !sr.commits.Settled(sr.selection, now) {
		at := revisions.Position{Applied: current.Applied, Verified: current.Verified, Now: now, Evidence: revisions.EvidenceOf(state, latest)}
		sr.historyUnread = false
		at.Earlier = sync.OnceValue(func() []string { return sr.earlierCommits(ctx) })
		selection, err := sr.commits.Select(ctx, sr.name, at, head, sr.selection)
		switch {
		case errors.Is(err, revisions.ErrRewound) && gitProblem != "" && sr.branch.forcePush() == nil:
			// Another agent has applied a commit that this one could not fetch.
			return trouble("GitUnavailable", "the agent's copy of the repository lacks the applied commit %.12s: %s", current.Applied, gitProblem)
		case errors.Is(err, revisions.ErrRewound):
			return sr.refuse(ctx, state, head, []diag.Message{diag.New(forcePushed)}, &problem{Reason: "RevisionRewound", Err: err})
		case err != nil:
			return &problem{Reason: "GitUnavailable", Err: err}
		}
		sr.selection, sr.selectedFor = selection, span
		sr.logLeaks()
	}
	if sr.selection.Good == nil {
		return sr.refuse(ctx, state, head, sr.selection.Findings(), &problem{Reason: "RevisionRefused",
			Err: fmt.Errorf("commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(sr.selection.Refused, "; "))})
	}
	sr.good = sr.selection.Good
	return nil
}

// logLeaks logs each commit that has added a plaintext secret. The status shows none that a later commit has removed.
func (sr *selectedRevision) logLeaks() {
	for _, leak := range sr.selection.Leaks {
		sr.logOnce("leak "+leak.Commit, "logged", func() {
			sr.log.Error("a commit has a plaintext secret; treat it as leaked and replace it", "commit", leak.Commit, "findings", strings.Join(leak.Findings, "; "))
		})
	}
}

// earlierCommits returns the last commits that changed the cluster's files, newest first.
func (sr *selectedRevision) earlierCommits(ctx context.Context) (commits []string) {
	const most = 10
	entries, err := sr.secrets.readJournal(ctx)
	sr.historyUnread = err != nil
	for _, entry := range slices.Backward(entries) {
		if entry.Files != "" && len(commits) < most {
			commits = append(commits, entry.Hash)
		}
	}
	return commits
}

// forcePushed is the finding in the state about the tip of a rewritten branch.
const forcePushed = "the branch was force-pushed"

// refuse records in the state that the cluster has no usable revision, and returns why.
func (sr *selectedRevision) refuse(ctx context.Context, state *clusterstate.State, head *gitsource.Revision, findings []diag.Message, why *problem) error {
	next := core.CloneState(sr.unstored.applyToState(state))
	next.Revision.Observed, next.Revision.Refused = head.Commit, &clusterstate.RefusedRevision{Commit: head.Commit, Findings: findings,
		Rewound: why.Reason == "RevisionRewound"}
	if !core.WasSplit(next) { // which suspends backups
		sr.setNotReady(state, next, why.Reason, why.Error())
	}
	if err := sr.writer.store(ctx, state, core.Plan{Next: next}); err != nil {
		return err
	}
	return why
}

// reportForcePush marks a cluster whose branch was rewritten. The agent keeps managing it at the
// last revision that it saw, but it no longer follows Git.
func (sr *selectedRevision) reportForcePush(state, next *clusterstate.State) {
	rewound := sr.branch.forcePush()
	if rewound == nil {
		return
	}
	next.Revision.Refused = &clusterstate.RefusedRevision{Commit: rewound.Tip, Findings: []diag.Message{diag.New(forcePushed)}, Rewound: true}
	if core.WasSplit(next) {
		return // more urgent, and it suspends backups
	}
	sr.setNotReady(state, next, "RevisionRewound", fmt.Sprintf("%s, so new commits are not applied; at the applied revision: %s", forcePushed, readout.Show(readout.Of(next.Ready), sr.name).Message))
}

// setNotReady replaces the decision's verdict on the cluster. Its time stays while the stored state has the same reason.
func (sr *selectedRevision) setNotReady(state, next *clusterstate.State, reason, message string) {
	next.Standing = clusterstate.StandingOther
	next.Ready = state.Ready
	next.Ready.Set(false, reason, diag.New(message), core.Stamp(sr.clock.Now()))
}

// desired returns the cluster at the selected revision, and the next state with its revision and
// approval times.
func (sr *selectedRevision) desired(ctx context.Context, state *clusterstate.State, head *gitsource.Revision, gitProblem string) (core.Cluster, *clusterstate.State, error) {
	result := sr.selection
	desired := sr.good.Cluster(sr.name)
	if desired.Object == nil {
		return core.Cluster{}, nil, sr.gone(ctx, state, head)
	}
	next := core.CloneState(state)
	steps.SetAside(next, desired) // before the approval times are read
	next.Revision.Observed, next.Revision.Problem, next.Revision.NotYet = head.Commit, diag.New(gitProblem), result.Ignored
	next.Revision.Refused, next.Revision.Verified = nil, result.Verified
	if len(result.Refused) > 0 {
		next.Revision.Refused = sr.refusal(head)
	}
	next.SingleAgent, next.Authorities = sr.singleAgent, maps.Clone(sr.secrets.describeCAs())
	next.Cluster = clusterstate.ClusterIdentity{Name: sr.name, ID: schema.ClusterID(sr.secrets.bundle().ClusterID()),
		BundleFingerprint: sr.secrets.bundle().Fingerprint(), CAs: sr.secrets.bundle().CAs()}
	if !sr.takesBackups {
		// An agent without backups ignores their documents. A suspended one asks for nothing, and permits upgrades without a snapshot.
		desired.Backups = xslices.Filter(desired.Backups, func(b *schema.TalosEtcdBackup) bool { return b.Spec.Suspend })
	}
	if err := sr.approvals(ctx, desired, next); err != nil {
		return core.Cluster{}, nil, trouble("GitUnavailable", "cannot read the machines' approval times from Git history: %w", err)
	}
	return desired, next, nil
}

// refusal returns why the selection has left out the head.
func (sr *selectedRevision) refusal(head *gitsource.Revision) *clusterstate.RefusedRevision {
	s := sr.selection
	return &clusterstate.RefusedRevision{Commit: head.Commit, Findings: s.Findings(), Origins: s.Origins()}
}

// gone records that a cluster was removed from Git, and returns that as a problem.
func (sr *selectedRevision) gone(ctx context.Context, state *clusterstate.State, head *gitsource.Revision) error {
	commit := sr.good.Revision.Commit
	why := trouble("NoCluster", "TalosCluster %s is no longer in Git (commit %.12s); its machines keep running unmanaged",
		sr.name, commit)
	next := core.CloneState(state)
	next.Revision = clusterstate.RevisionState{Observed: commit, Applied: commit, Verified: sr.selection.Verified}
	// The refused commit may be the one that declares the cluster again, or that moves it into the path.
	if len(sr.selection.Refused) > 0 {
		next.Revision.Observed = head.Commit
		next.Revision.Refused = sr.refusal(head)
	}
	if readout.Of(next.Ready).Reason != "NoCluster" {
		sr.setNotReady(state, next, "NoCluster", why.Error())
	}
	if err := sr.writer.store(ctx, state, core.Plan{Next: next}); err != nil {
		return err
	}
	return why
}

// approvals takes the approval time of machines that declare none from the commit that approved them.
func (sr *selectedRevision) approvals(ctx context.Context, desired core.Cluster, next *clusterstate.State) error {
	for _, m := range desired.Machines {
		name := m.Metadata.Name
		if !m.Spec.Approved || m.Spec.ApprovalDecision != nil && !m.Spec.ApprovalDecision.At.IsZero() {
			continue
		}
		memory := next.Machines[name]
		if memory != nil && !memory.FirstApproved.IsZero() {
			continue
		}
		found, err := sr.source.Approved(ctx, sr.good.Revision, m.Source.File, func(r *gitsource.Revision) (bool, error) {
			fleet, _ := schema.Load(r.Tree, []string{"."})
			for _, then := range fleet.MachinesOf(sr.name) {
				if then.Metadata.Name == name {
					return then.Spec.Approved, nil
				}
			}
			return false, nil
		})
		if err != nil {
			return err
		}
		if memory == nil {
			memory = &clusterstate.MachineState{}
			next.Machines[name] = memory
		}
		memory.FirstApproved = core.Stamp(found.Committed)
	}
	return nil
}
