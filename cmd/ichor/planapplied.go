package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/change"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/statefile"
)

// appliedTimeout keeps an unreachable state from holding up a plan that can do without it.
const appliedTimeout = 10 * time.Second

// loadChange loads the change to plan. Without another base, each cluster is compared with the commit
// that its state names. A live plan needs that too, because only a commit starts an upgrade.
func (a *app) loadChange(ctx context.Context, f *planFlags, path string) (*change.Change, error) {
	c, err := change.Load(path, f.base, a.getenv)
	if err != nil || c.Base != nil || f.state.url == "" || c.Repo.Checkout == nil {
		return c, err
	}
	commits, err := f.appliedCommits(ctx, c)
	if err != nil {
		fmt.Fprintf(a.err, "warning: cannot compare with the applied commit: %s\n", a.clean(err.Error()))
	}
	if len(commits) == 0 {
		return c, nil
	}
	c.Close()
	if c, err = change.LoadSince(path, commits[0].commit); err != nil {
		return nil, err
	}
	f.bases = map[string]plan.RefusedBase{}
	for _, other := range commits {
		if revision, err := c.Repo.Checkout.Revision(other.commit); err == nil && other.commit != commits[0].commit {
			f.bases[other.cluster] = c.AppliedBase(revision)
		}
	}
	return c, nil
}

type appliedAt struct{ cluster, commit string }

// appliedCommits returns the commit of each cluster that has one.
func (f *planFlags) appliedCommits(ctx context.Context, c *change.Change) (commits []appliedAt, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), appliedTimeout) // Ctrl-C ends a plan at once.
	defer cancel()
	scrubber := scrub.New()
	store, err := f.state.open(ctx, scrubber, false)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	// The commit only selects what is shown, so the state need not be authenticated.
	reader := reconcile.StatusReader{Store: store, Shards: &reconcile.ShardCache{}, Sealer: func(string) (*statefile.Sealer, error) { return nil, nil }}
	for _, cluster := range c.Proposal.Fleet.Clusters {
		name := cluster.Metadata.Name
		status, err := reader.Read(ctx, []string{name})
		if errors.Is(err, statefile.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, scrubber.Error(err)
		}
		found := status.Clusters[0]
		if found.ID != cluster.Spec.ID || found.Revision.Applied == "" {
			continue // The state belongs to another fleet's cluster of that name.
		}
		if _, err := c.Repo.Checkout.Revision(found.Revision.Applied); err != nil {
			return nil, fmt.Errorf("%s is on commit %.12s, which the checkout lacks; run 'git fetch'", name, found.Revision.Applied)
		}
		commits = append(commits, appliedAt{name, found.Revision.Applied})
	}
	return commits, nil
}
