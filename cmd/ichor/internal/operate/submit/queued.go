package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/helper/parallel"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
)

// Queue finds the signed operations that no agent has seen. It is safe for concurrent use.
type Queue struct {
	Store objectstore.Store
	// Checkout is nil if there is none.
	Checkout *access.Checkout
	// OnServer, if set, returns the signed operations on the Git server.
	OnServer func(context.Context) ([]status.QueuedOperation, error)

	inboxes inboxWatch
}

// AddQueued lists the queued operations of each cluster, marks the refusals that their signers know of,
// and assesses the cluster again. After an error, the status has those that could be read.
func AddQueued(ctx context.Context, current *status.Status, q *Queue, now time.Time) error {
	q.inboxes.refresh(ctx, q.Store, now)
	var clusters []*status.ClusterStatus
	for n := range current.Clusters {
		clusters = append(clusters, &current.Clusters[n])
	}
	// One cluster's failure is a result, so that it does not cancel the reads of the others.
	failures, err := parallel.Map(ctx, status.ParallelReads, clusters, func(ctx context.Context, c *status.ClusterStatus) (error, error) {
		return q.add(ctx, c, now), nil
	})
	return cmp.Or(err, cmp.Or(failures...))
}

func (q *Queue) add(ctx context.Context, c *status.ClusterStatus, now time.Time) error {
	inGit, gitErr := q.inGit(ctx, c)
	inInbox, inboxErr := q.inInbox(ctx, c, now)
	c.AddQueued(slices.Concat(inGit, inInbox), now)
	c.Assess()
	return errors.Join(gitErr, inboxErr)
}

func (q *Queue) inInbox(ctx context.Context, c *status.ClusterStatus, now time.Time) ([]status.QueuedOperation, error) {
	inbox, err := q.inboxes.list(ctx, q.Store, c.Name)
	if err != nil {
		return nil, err
	}
	markReported(c, inbox)
	return SignedIn(ctx, inbox, MayWait(c.Operations, now))
}

// inGit returns the signed operations in the commits that a cluster may come to apply.
func (q *Queue) inGit(ctx context.Context, c *status.ClusterStatus) ([]status.QueuedOperation, error) {
	if c.Reason == "NoCluster" {
		return nil, nil
	}
	byApply := c.Freshness != nil && c.Freshness.ByApply
	followsServer := !byApply || c.Freshness.Shared
	queued, failed := q.committed("HEAD", c.Name)
	// A push updates the remote-tracking branch even if HEAD cannot follow it.
	if followsServer && c.Branch != nil && c.Branch.Name != "" {
		pushed, err := q.committed("refs/remotes/origin/"+c.Branch.Name, c.Name)
		queued = append(queued, pushed...)
		failed = cmp.Or(failed, err)
	}
	if followsServer && q.OnServer != nil {
		pushed, err := q.OnServer(ctx)
		queued = append(queued, pushed...)
		failed = cmp.Or(failed, err)
	}
	// An agent may know the state under another address, so only a run's ID can be compared.
	forAnotherState := func(op status.QueuedOperation) bool {
		return byApply && op.Spec.StateID != "" && op.Spec.StateID != objectstore.LocationHash(q.Store)
	}
	return slices.DeleteFunc(queued, forAnotherState), failed
}

// committed returns the signed operations of a cluster's fleet at a revision, if the checkout has that.
func (q *Queue) committed(name, cluster string) ([]status.QueuedOperation, error) {
	if q.Checkout == nil {
		return nil, nil
	}
	revision, err := q.Checkout.Revision(name)
	if err != nil {
		return nil, nil //nolint:nilerr // A new checkout has no commit, and one without a remote has no such branch.
	}
	fleet, _ := q.Checkout.FleetsAt(revision).Outline(cluster) // A file that does not decode never runs.
	if fleet.Incomplete {
		return signedIn(fleet), fmt.Errorf("cannot read the operations of commit %.12s: %w", revision.Commit, reconcile.ErrIncompleteFleet)
	}
	return signedIn(fleet), nil
}

// signedIn returns the operations of a commit that have a signature file.
func signedIn(fleet *schema.Fleet) (signed []status.QueuedOperation) {
	for _, op := range fleet.Operations {
		if filecache.ID(fleet.Tree, op.Source.File+operation.SignatureSuffix) != "" {
			signed = append(signed, status.QueuedOperation{TalosOperation: op, From: "git"})
		}
	}
	return signed
}

// Signed returns the signed operations of the workspace, and those that await the merge of a
// branch, which may be "".
func (w *Workspace) Signed(ctx context.Context, branch string) ([]status.QueuedOperation, error) {
	signed := signedIn(w.newest)
	if branch == "" || branch == w.Watched || w.remote == nil {
		return signed, nil
	}
	tip, err := w.remote.Tip(ctx, branch)
	if err != nil || tip == nil {
		return signed, err
	}
	fleet, _ := schema.Load(tip.Tree, w.roots) // A file that does not decode never runs.
	for _, op := range signedIn(fleet) {
		op.Branch = branch
		signed = append(signed, op)
	}
	return signed, nil
}
