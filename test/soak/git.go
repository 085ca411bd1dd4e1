package soak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"testing/fstest"
	"time"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

// commit adds a commit to the branch. The release fixtures store its ID.
func (w *World) commit(subject string, tree fstest.MapFS) string {
	n := w.git.Len()
	return w.git.Add(gitsource.Revision{Commit: fmt.Sprintf("%016x%024x", w.draw("commit", n), n+1), Tree: tree,
		Committed: time.Now().UTC().Truncate(time.Second), Subject: subject, Author: cmp.Or(w.author, "alice")})
}

// clone is a host's clone of the branch; what it holds outlives the process.
type clone struct {
	*fleettest.Branch
	p *process
	// polled says that this process asked before.
	polled bool
}

var errGitAway = errors.New("the repository gives no answer")

// Poll implements reconcile.Source. It answers on the half minute, so that when exactly it was asked changes nothing.
func (c *clone) Poll(ctx context.Context) (*gitsource.Revision, error) {
	w, h := c.p.w, c.p.host
	grid := w.grid
	gone := time.Since(epoch) - time.Duration(h.number)*time.Second
	wait := grid - gone%grid
	if !c.polled { // the first answer comes at once
		wait, c.polled = 0, true
	}
	select {
	case <-time.After(wait):
	case <-h.webhook:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := c.p.point(ctx, "git", "poll"); err != nil {
		return nil, err
	}
	c.hangIfSilent(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	if h.away != "" {
		w.faults["git away"]++
		return nil, fmt.Errorf("%w: %s", errGitAway, h.away)
	}
	c.p.fetched = w.git.Tip()
	return w.git.Poll(ctx)
}

// gitSilent is the outage of a repository that neither answers nor refuses.
const gitSilent = "timeout"

func (c *clone) hangIfSilent(ctx context.Context) {
	c.p.w.mu.Lock()
	silent := c.p.host.away == gitSilent
	c.p.w.mu.Unlock()
	if !silent {
		return
	}
	select {
	case <-time.After(10 * time.Minute):
	case <-ctx.Done():
	}
}

// Seen implements reconcile.Source: nothing but the last good commit is kept from one process to the next.
func (c *clone) Seen() (*gitsource.Revision, error) {
	c.p.w.mu.Lock()
	defer c.p.w.mu.Unlock()
	return c.At(c.p.newestCommit())
}

// newestCommit returns the tip of the agent's copy of the repository.
func (p *process) newestCommit() string { return cmp.Or(p.fetched, p.host.good) }

// LastGood implements reconcile.Source.
func (c *clone) LastGood() (*gitsource.Revision, error) {
	c.p.w.mu.Lock()
	defer c.p.w.mu.Unlock()
	return c.At(c.p.host.good)
}

// MarkGood implements reconcile.Source.
func (c *clone) MarkGood(commit string) error {
	if c.p.isDead() {
		return model.ErrKilled
	}
	c.p.w.mu.Lock()
	defer c.p.w.mu.Unlock()
	c.p.host.good = commit
	return nil
}
