package fleettest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing/fstest"

	"ichor.maesh.dev/gitsource"
)

// Branch is an in-memory Git branch of unsigned commits. It implements reconcile.Source.
type Branch struct {
	mu        sync.Mutex
	commits   map[string]*gitsource.Revision
	tip, good string
}

// Add puts a revision on top of the tip and returns its commit.
func (b *Branch) Add(r gitsource.Revision) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.commits == nil {
		b.commits = map[string]*gitsource.Revision{}
	}
	if b.tip != "" {
		r.Parents = []string{b.tip}
	}
	r.TreeHash = r.Commit
	b.commits[r.Commit], b.tip = &r, r.Commit
	return r.Commit
}

// Pull adds what 'git pull' makes of a commit in a clone that lacks the tip: a merge with the tip as its second parent.
func (b *Branch) Pull(own, merge gitsource.Revision) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	own.Parents = b.commits[b.tip].Parents
	merge.Parents = []string{own.Commit, b.tip}
	for _, r := range []*gitsource.Revision{&own, &merge} {
		r.TreeHash = r.Commit
		b.commits[r.Commit] = r
	}
	b.tip = merge.Commit
	return b.tip
}

// Push commits a copy of the files.
func (b *Branch) Push(files fstest.MapFS) string {
	n := b.Len()
	return b.Add(gitsource.Revision{Commit: fmt.Sprintf("%040x", n+1), Tree: maps.Clone(files), Committed: Approved(n)})
}

// Len counts all commits, including those that a Reset dropped.
func (b *Branch) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.commits)
}

// Tip returns the newest commit.
func (b *Branch) Tip() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.tip
}

// Good returns the commit that was last marked good.
func (b *Branch) Good() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.good
}

// Reset moves the tip, as a force push does.
func (b *Branch) Reset(commit string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tip = commit
}

// Log returns a commit and its ancestors, newest first.
func (b *Branch) Log(commit string) (log []*gitsource.Revision) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for r := b.commits[commit]; r != nil; r = b.commits[r.Parents[0]] {
		if log = append(log, r); len(r.Parents) == 0 {
			break
		}
	}
	return log
}

func (b *Branch) Poll(context.Context) (*gitsource.Revision, error) { return b.Seen() }
func (b *Branch) Seen() (*gitsource.Revision, error)                { return b.At(b.Tip()) }
func (b *Branch) LastGood() (*gitsource.Revision, error)            { return b.At(b.Good()) }

func (b *Branch) MarkGood(commit string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.good = commit
	return nil
}

func (b *Branch) At(commit string) (*gitsource.Revision, error) {
	if commit == "" {
		return nil, gitsource.ErrNone
	}
	if log := b.Log(commit); log != nil {
		return log[0], nil
	}
	return nil, fmt.Errorf("no commit %s", commit)
}

func (b *Branch) Object(commit string) ([]byte, error) {
	return nil, fmt.Errorf("no object of commit %s", commit)
}

func (b *Branch) Since(_ context.Context, from, to string) ([]*gitsource.Revision, error) {
	log := b.Log(to)
	slices.Reverse(log)
	if n := slices.IndexFunc(log, func(r *gitsource.Revision) bool { return r.Commit == from }); n >= 0 {
		return log[n+1:], nil
	}
	if n := slices.IndexFunc(log, func(r *gitsource.Revision) bool { return slices.Contains(r.Parents, from) }); n >= 0 {
		return log[n:], nil
	}
	return nil, fmt.Errorf("%s does not descend from %s", to, from)
}

func (b *Branch) Descends(ctx context.Context, tip, ancestor string) (bool, error) {
	_, err := b.Since(ctx, ancestor, tip)
	return err == nil, nil
}

func (b *Branch) Approved(_ context.Context, found *gitsource.Revision, _ string, approved func(*gitsource.Revision) (bool, error)) (*gitsource.Revision, error) {
	for _, r := range b.Log(found.Commit) {
		if yes, err := approved(r); err != nil || !yes {
			return found, err
		}
		found = r
	}
	return found, nil
}
