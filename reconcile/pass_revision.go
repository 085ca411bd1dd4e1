package reconcile

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/revisions"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// selectRevision validates the commits up to head and sets w.good to the newest valid one. Latest is
// the state with the newest evidence.
func (w *worker) selectRevision(ctx context.Context, state, latest *statefile.State, head *gitsource.Revision, gitProblem string) error {
	current := w.unstored.apply(state.Revision)
	if w.good != nil && w.good.Revision.Commit != current.Applied {
		w.good = nil
	}
	if _, err := w.agent.identities(); err != nil { // encrypted patches would pass unchecked
		return trouble("IdentityUnusable", "cannot use the age identity: %w", err)
	}
	if w.pin != nil {
		return w.selectPinned(current)
	}
	if w.selection.OutdatedBy(state, latest) {
		w.selection = revisions.Selection{}
	}
	span, now := [2]string{current.Applied, head.Commit}, state.Time(w.agent.clock.Now())
	if w.selectedFor != span || !w.agent.history.Settled(w.selection, now) {
		at := revisions.Position{Applied: current.Applied, Verified: current.Verified, Now: now, Evidence: revisions.EvidenceOf(state, latest)}
		selection, err := w.agent.history.Select(ctx, w.name, at, head, w.selection)
		switch {
		case errors.Is(err, revisions.ErrRewound) && gitProblem != "" && w.agent.forcePush() == nil:
			// Another agent has applied a commit that this one could not fetch.
			return trouble("GitUnavailable", "the agent's copy of the repository lacks the applied commit %.12s: %s", current.Applied, gitProblem)
		case errors.Is(err, revisions.ErrRewound):
			return w.refuseRevision(ctx, state, head, []string{ForcePushed}, &problem{Reason: "RevisionRewound", Err: err})
		case err != nil:
			return &problem{Reason: "GitUnavailable", Err: err}
		}
		w.selection, w.selectedFor = selection, span
	}
	if w.selection.Good == nil {
		return w.refuseRevision(ctx, state, head, w.selection.Refused, &problem{Reason: "RevisionRefused",
			Err: fmt.Errorf("commit %.12s is refused, and there is no earlier applied commit: %s", head.Commit, strings.Join(w.selection.Refused, "; "))})
	}
	w.good = w.selection.Good
	return nil
}

// ForcePushed is the finding in the state about the tip of a rewritten branch.
const ForcePushed = "the branch was force-pushed"

// refuseRevision records in the state that the cluster has no usable revision, and returns why.
func (w *worker) refuseRevision(ctx context.Context, state *statefile.State, head *gitsource.Revision, findings []string, why *problem) error {
	next := core.CloneState(w.unstored.applyToState(state))
	next.Revision.Observed, next.Revision.Refused = head.Commit, &statefile.RefusedRevision{Commit: head.Commit, Findings: findings, Diagnosis: w.selection.Diagnosis}
	if !core.WasSplit(next) { // which suspends backups
		next.Ready = w.notReady(state, why.Reason, why.Error())
	}
	if err := w.store(ctx, state, Plan{Next: next}); err != nil {
		return err
	}
	return why
}

// forcePush returns what the latest poll found about a rewritten branch, or nil.
func (a *Agent) forcePush() *gitsource.RewoundError {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.rewound
}

// reportForcePush marks a cluster whose branch was rewritten. The agent keeps managing it at the
// last revision that it saw, but it no longer follows Git.
func (w *worker) reportForcePush(state, next *statefile.State) {
	rewound := w.agent.forcePush()
	if rewound == nil {
		return
	}
	next.Revision.Refused = &statefile.RefusedRevision{Commit: rewound.Tip, Findings: []string{ForcePushed}}
	if core.WasSplit(next) {
		return // more urgent, and it suspends backups
	}
	next.Ready = w.notReady(state, "RevisionRewound", fmt.Sprintf("%s, so new commits are not applied; at the applied revision: %s", ForcePushed, next.Ready.Message))
}

// notReady returns a Ready condition that is false, and keeps its time while the reason stays.
func (w *worker) notReady(state *statefile.State, reason, message string) statefile.Condition {
	since := state.Ready.Since
	if state.Ready.Reason != reason {
		since = core.Stamp(w.agent.clock.Now())
	}
	return statefile.Condition{Type: "Ready", Reason: reason, Message: message, Since: since}
}

// desired returns the cluster at the selected revision, and the next state with its revision and
// approval times.
func (w *worker) desired(ctx context.Context, state *statefile.State, head *gitsource.Revision, gitProblem string) (Cluster, *statefile.State, error) {
	result := w.selection
	desired := w.good.Cluster(w.name)
	if desired.Object == nil {
		return Cluster{}, nil, w.gone(ctx, state, head)
	}
	next := core.CloneState(state)
	steps.SetAside(next, desired) // before the approval times are read
	next.Revision.Observed, next.Revision.Problem, next.Revision.NotYet = head.Commit, gitProblem, result.Ignored
	next.Revision.Refused, next.Revision.Verified = nil, result.Verified
	if len(result.Refused) > 0 {
		next.Revision.Refused = &statefile.RefusedRevision{Commit: head.Commit, Findings: result.Refused, Diagnosis: result.Diagnosis}
	}
	next.SingleAgent, next.Authorities = w.agent.config.SingleAgent, maps.Clone(w.authorities)
	next.Cluster = statefile.ClusterIdentity{Name: w.name, ID: schema.ClusterID(w.bundle.ClusterID()),
		BundleFingerprint: w.bundle.Fingerprint(), CAs: w.bundle.CAs()}
	if w.agent.backups == nil {
		// An agent without backups ignores their documents.
		desired.Backups = nil
	}
	if err := w.approvals(ctx, desired, next); err != nil {
		return Cluster{}, nil, trouble("GitUnavailable", "cannot read the machines' approval times from Git history: %w", err)
	}
	return desired, next, nil
}

// gone records that a cluster was removed from Git, and returns that as a problem.
func (w *worker) gone(ctx context.Context, state *statefile.State, head *gitsource.Revision) error {
	commit := w.good.Revision.Commit
	why := trouble("NoCluster", "TalosCluster %s is no longer in Git (commit %.12s); its machines keep running unmanaged",
		w.name, commit)
	next := core.CloneState(state)
	next.Revision = statefile.RevisionState{Observed: commit, Applied: commit, Verified: w.selection.Verified}
	// The refused commit may be the one that declares the cluster again, or that moves it into the path.
	if len(w.selection.Refused) > 0 {
		next.Revision.Observed = head.Commit
		next.Revision.Refused = &statefile.RefusedRevision{Commit: head.Commit, Findings: w.selection.Refused, Diagnosis: w.selection.Diagnosis}
	}
	if next.Ready.Reason != "NoCluster" {
		next.Ready = statefile.Condition{Type: "Ready", Reason: "NoCluster", Message: why.Error(), Since: core.Stamp(w.agent.clock.Now())}
	}
	if err := w.store(ctx, state, Plan{Next: next}); err != nil {
		return err
	}
	return why
}

// approvals takes the approval time of machines that declare none from the commit that approved them.
func (w *worker) approvals(ctx context.Context, desired Cluster, next *statefile.State) error {
	for _, m := range desired.Machines {
		name := m.Metadata.Name
		if !m.Spec.Approved || m.Spec.ApprovalDecision != nil && !m.Spec.ApprovalDecision.At.IsZero() {
			continue
		}
		memory := next.Machines[name]
		if memory != nil && !memory.FirstApproved.IsZero() {
			continue
		}
		found, err := w.agent.source.Approved(ctx, w.good.Revision, m.Source.File, func(r *gitsource.Revision) (bool, error) {
			fleet, _ := schema.Load(r.Tree, []string{"."})
			for _, then := range fleet.MachinesOf(w.name) {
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
			memory = &statefile.MachineState{}
			next.Machines[name] = memory
		}
		memory.FirstApproved = core.Stamp(found.Committed)
	}
	return nil
}
