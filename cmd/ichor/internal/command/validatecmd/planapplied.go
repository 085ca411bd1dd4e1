package validatecmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
)

// appliedTimeout keeps an unreachable state from holding up a plan.
const appliedTimeout = 10 * time.Second

const planOfflineHint = "to plan without the state and the machines, set --base REVISION"

// mayBeLive reports whether the flags let the plan ask the machines.
func (f *PlanFlags) mayBeLive() bool { return f.Live || f.base == "" && f.State.URL != "" }

// loadChange loads the change to plan. Without another base, each cluster is compared with the commit
// that its state names. A live plan needs that too, because only a commit starts an upgrade.
func loadChange(ctx context.Context, a *cli.App, f *PlanFlags, path string) (*change.Change, error) {
	c, err := change.Load(path, a.Paths, f.base, a.Getenv)
	if err != nil {
		return nil, err
	}
	comparesWithNothing := c.Base == nil && !f.Live && f.State.URL == ""
	if comparesWithNothing && a.StateIsShared {
		c.Close()
		return nil, failure.New(cli.ErrNotJoined, "save its settings; "+planOfflineHint)
	}
	if c.Base != nil || f.State.URL == "" || c.Repo.Checkout == nil {
		return c, nil
	}
	commits, err := followState(ctx, a, f, c)
	if err != nil {
		c.Close()
		return nil, err
	}
	if len(commits) == 0 {
		return c, nil
	}
	c.Close()
	if c, err = change.LoadSince(path, a.Paths, commits[0].commit); err != nil {
		return nil, err
	}
	f.Bases = map[string]plan.RefusedBase{}
	for _, other := range commits {
		if revision, err := c.Repo.Checkout.Revision(other.commit); err == nil && other.commit != commits[0].commit {
			f.Bases[other.cluster] = c.AppliedBase(revision)
		}
	}
	return c, nil
}

// followState returns the applied commits. If an identity permits it, it also makes the plan that
// of a run: a commit does not show how far its rollout got, or what was changed by hand.
func followState(ctx context.Context, a *cli.App, f *PlanFlags, c *change.Change) ([]appliedAt, error) {
	locked, err := f.lockedClusters(c)
	if err != nil {
		return nil, failure.New(err, "")
	}
	commits, err := f.appliedCommits(ctx, c)
	if err != nil {
		neverApplied := errors.Is(err, fs.ErrNotExist) && strings.HasPrefix(f.State.URL, "file:")
		if !neverApplied { // The plan would show a running cluster as new.
			return nil, failure.New(err, planOfflineHint)
		}
		fmt.Fprintf(a.Err, "warning: cannot compare with the applied commit: %s\n", a.Clean(err.Error()))
		return nil, nil
	}
	for _, applied := range commits {
		if err := applied.checkKnownTo(c.Repo.Checkout); err != nil {
			return nil, err
		}
	}
	if len(locked) > 0 {
		if len(commits) > 0 && !f.Live {
			fmt.Fprintf(a.Err, "warning: cannot read the secrets of %s, so this plan assumes that all machines run the applied commit; "+
				"set --age-identity, or name one cluster\n", a.Clean(plural.List(locked, 5)))
			f.unfinished = map[string]string{}
			for _, applied := range commits {
				f.unfinished[applied.cluster] = a.Clean(applied.unfinished)
			}
		}
		return commits, nil
	}
	f.Live = true
	f.Run = previewedRun(ctx, c.Repo.Checkout, commits)
	return commits, nil
}

// previewedRun returns the run that would apply the working tree. Edits have no commit yet.
func previewedRun(ctx context.Context, checkout *gitsource.Checkout, commits []appliedAt) *foreground.PlanRequest {
	run := &foreground.PlanRequest{}
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return run
	}
	if edited, err := (worktree.Tree{Dir: checkout.Dir}).Uncommitted(ctx); err != nil || len(edited) > 0 {
		return run
	}
	run.Commit = head.Commit
	behind := func(applied appliedAt) bool { return applied.commit != head.Commit }
	run.Applied = len(commits) > 0 && !slices.ContainsFunc(commits, behind)
	return run
}

// selected returns the clusters to plan.
func (f *PlanFlags) selected(c *change.Change) []*schema.TalosCluster {
	return xslices.Filter(c.Proposal.Fleet.Clusters, func(cluster *schema.TalosCluster) bool {
		return f.Only == "" || cluster.Metadata.Name == f.Only
	})
}

// lockedClusters returns the selected clusters whose secrets cannot be read.
func (f *PlanFlags) lockedClusters(c *change.Change) (names []string, err error) {
	identities, err := f.State.Load()
	if err != nil {
		return nil, err
	}
	for _, cluster := range f.selected(c) {
		if _, err := reconcile.OpenBundle(c.Proposal.Fleet, cluster, identities); err != nil {
			names = append(names, cluster.Metadata.Name)
		}
	}
	return names, nil
}

type appliedAt struct {
	cluster, commit string
	// unfinished is the result of whyUnfinished.
	unfinished string
}

// checkKnownTo refuses a checkout that lacks the commit or is behind it, as apply does. Its plan
// would create the cluster again, or revert the work of others.
func (at appliedAt) checkKnownTo(checkout *gitsource.Checkout) error {
	const hint = "pull, or merge the branch that has it; " + planOfflineHint
	applied, err := checkout.Revision(at.commit)
	if err != nil {
		return failure.Refuse(fmt.Errorf("%s is on commit %.12s, which the checkout lacks", at.cluster, at.commit), hint)
	}
	head, err := checkout.Revision("HEAD")
	if err != nil {
		return failure.New(err, "")
	}
	fork, _ := checkout.Parted(head, applied)
	if fork != nil && fork.Commit == head.Commit && head.Commit != at.commit {
		return failure.Refuse(fmt.Errorf("%s is on commit %.12s, which is ahead of HEAD", at.cluster, at.commit), hint)
	}
	return nil
}

// appliedCommits returns the commit of each cluster that has one.
func (f *PlanFlags) appliedCommits(ctx context.Context, c *change.Change) (commits []appliedAt, err error) {
	ctx, cancel := context.WithTimeout(ctx, appliedTimeout)
	defer cancel()
	scrubber := scrub.New()
	store, err := f.State.Open(ctx, scrubber)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	// The commit only selects what is shown, so the state need not be authenticated.
	reader := status.StatusReader{Store: store, Shards: &status.ShardCache{}, Sealer: func(string) (*statefile.Sealer, error) { return nil, nil }}
	for _, cluster := range f.selected(c) {
		name := cluster.Metadata.Name
		status, err := reader.Read(ctx, []string{name})
		if errors.Is(err, objectstore.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, scrubber.Error(err)
		}
		found := status.Clusters[0]
		if found.ID != cluster.Spec.ID || found.Revision.Applied == "" {
			continue // The state belongs to another fleet's cluster of that name.
		}
		commits = append(commits, appliedAt{name, found.Revision.Applied, whyUnfinished(&found)})
	}
	return commits, nil
}

// whyUnfinished says what keeps a cluster's applied commit from succeeding, or returns "" if nothing does.
func whyUnfinished(c *status.ClusterStatus) string {
	applied, last := c.Revision.Applied, c.Sync.LastSuccessful
	outcome := c.OutcomeOf(applied)
	succeededBefore := last != nil && last.Hash == applied
	var text string
	switch {
	case c.Sync.Held != nil:
		text = fmt.Sprintf("commit %.12s is held", c.Sync.Held.Hash)
	case outcome.Result == clusterstate.ResultFailure:
		text = fmt.Sprintf("commit %.12s has failed (%s)", applied, outcome.Reason)
	case outcome.Result == clusterstate.ResultSuccess, succeededBefore, c.Observing:
		return ""
	default:
		text = fmt.Sprintf("commit %.12s has not succeeded yet", applied)
	}
	var waiting []string
	for _, m := range c.Machines {
		if !m.Ready && !m.Removed && m.Reason != "NotApproved" {
			waiting = append(waiting, fmt.Sprintf("%s (%s)", m.Name, m.Reason))
		}
	}
	if len(waiting) > 0 {
		text += ", and waits for " + plural.List(waiting, 5)
	}
	return text
}
