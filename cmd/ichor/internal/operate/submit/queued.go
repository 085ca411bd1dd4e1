package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Queue finds the signed operations that no agent has seen. It is safe for concurrent use.
type Queue struct {
	Store statefile.Store
	// Dir is the checkout, if there is one, and Paths are the saved directories of its fleet.
	Dir   string
	Paths []string
	// OnServer, if set, returns the signed operations on the Git server.
	OnServer func(context.Context) ([]reconcile.QueuedOperation, error)

	mu sync.Mutex
	// commits holds the commit that each name of the checkout had last.
	commits map[string]*decodedCommit
}

type decodedCommit struct {
	hash   string
	fleets access.Fleets
}

// AddQueued lists the queued operations of each cluster, and assesses it again. After an error, the
// status has those that could be read.
func AddQueued(ctx context.Context, status *reconcile.Status, q *Queue, now time.Time) (failed error) {
	checkout, err := gitsource.OpenCheckout(q.Dir)
	if err != nil || q.Dir == "" {
		checkout = nil // The status needs no checkout.
	}
	for n := range status.Clusters {
		c := &status.Clusters[n]
		inGit, gitErr := q.inGit(ctx, checkout, c)
		inInbox, inboxErr := unseenInInbox(ctx, q.Store, c.Name, c.Operations, now)
		c.AddQueued(slices.Concat(inGit, inInbox), now)
		c.Assess()
		if failed == nil {
			failed = errors.Join(gitErr, inboxErr)
		}
	}
	return failed
}

// inGit returns the signed operations in the commits that a cluster may come to apply.
func (q *Queue) inGit(ctx context.Context, checkout *gitsource.Checkout, c *reconcile.ClusterStatus) ([]reconcile.QueuedOperation, error) {
	if c.Reason == "NoCluster" {
		return nil, nil
	}
	byApply := c.Freshness != nil && c.Freshness.ByApply
	followsServer := !byApply || c.Freshness.Shared
	queued, failed := q.committed(checkout, "HEAD", c.Name)
	// A push updates the remote-tracking branch even if HEAD cannot follow it.
	if followsServer && c.Branch != nil && c.Branch.Name != "" {
		pushed, err := q.committed(checkout, "refs/remotes/origin/"+c.Branch.Name, c.Name)
		queued = append(queued, pushed...)
		failed = cmp.Or(failed, err)
	}
	if followsServer && q.OnServer != nil {
		pushed, err := q.OnServer(ctx)
		queued = append(queued, pushed...)
		failed = cmp.Or(failed, err)
	}
	// An agent may know the state under another address, so only a run's ID can be compared.
	forAnotherState := func(op reconcile.QueuedOperation) bool {
		return byApply && op.Spec.StateID != "" && op.Spec.StateID != statefile.LocationHash(q.Store)
	}
	return slices.DeleteFunc(queued, forAnotherState), failed
}

// committed returns the signed operations of a cluster's fleet at a revision, if the checkout has that.
func (q *Queue) committed(checkout *gitsource.Checkout, name, cluster string) ([]reconcile.QueuedOperation, error) {
	if checkout == nil {
		return nil, nil
	}
	revision, err := checkout.Revision(name)
	if err != nil {
		return nil, nil //nolint:nilerr // A new checkout has no commit, and one without a remote has no such branch.
	}
	fleet, _ := q.decode(name, revision).Of(cluster) // A file that does not decode never runs.
	if fleet.Incomplete {
		return signedIn(fleet), fmt.Errorf("cannot read the operations of commit %.12s: %w", revision.Commit, reconcile.ErrIncompleteFleet)
	}
	return signedIn(fleet), nil
}

// decode lets the clusters, and the names of one commit, share its decoded files.
func (q *Queue) decode(name string, revision *gitsource.Revision) access.Fleets {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, known := range q.commits {
		if known.hash == revision.Commit {
			return known.fleets
		}
	}
	if q.commits == nil {
		q.commits = map[string]*decodedCommit{}
	}
	q.commits[name] = &decodedCommit{revision.Commit, access.FleetsIn(revision.Tree, q.Paths)}
	return q.commits[name].fleets
}

// signedIn returns the operations of a fleet that have a signature file.
func signedIn(fleet *schema.Fleet) (signed []reconcile.QueuedOperation) {
	for _, op := range fleet.Operations {
		if _, err := fs.Stat(fleet.Tree, op.Source.File+operation.SignatureSuffix); err == nil {
			signed = append(signed, reconcile.QueuedOperation{TalosOperation: op, From: "git"})
		}
	}
	return signed
}

// Signed returns the signed operations of the workspace, and those that await the merge of a
// branch, which may be "".
func (w *Workspace) Signed(ctx context.Context, branch string) ([]reconcile.QueuedOperation, error) {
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
