package gitsource

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"

	"ichor.maesh.dev/internal/git/gitexec"
	"ichor.maesh.dev/internal/limit/boundedexec"
	"ichor.maesh.dev/internal/text/printable"
)

// ErrNoCheckout means that a directory is not inside a Git checkout.
var ErrNoCheckout = errors.New("not in a Git checkout")

// Checkout provides read-only access to a local Git checkout.
type Checkout struct {
	// Dir is the root directory of the checkout.
	Dir        string
	repository repository
	store      *store
	maxBlob    int64
	// mergeBases holds the merge base of each pair of commits that [Checkout.Parted] has found.
	mergeBases sync.Map
}

// repository answers the questions about a checkout that its objects do not.
type repository interface {
	resolve(name string) (plumbing.Hash, error)
	mergeBase(a, b string) (plumbing.Hash, error)
	// shallowCommits returns the commits whose parents were not fetched.
	shallowCommits() []plumbing.Hash
	// upstream returns the current branch's remote. It and remoteURL return "" if there is none.
	upstream() string
	remoteURL(name string) string
	author(ctx context.Context) Author
	trackedFiles() ([]string, error)
}

var errUnrelated = errors.New("they have no common ancestor")

func newCheckout(top string, r repository, objects *store) *Checkout {
	objects.commits, objects.dirs = map[plumbing.Hash]*commit{}, map[plumbing.Hash]*dir{}
	return &Checkout{Dir: top, repository: r, store: objects, maxBlob: Config{}.withDefaults().MaxBlob}
}

// OpenCheckout opens the checkout that contains folder, or returns [ErrNoCheckout]. It uses the
// user's git, and falls back to go-git if git is missing or fails, as it does for another user's
// directory.
func OpenCheckout(folder string) (*Checkout, error) {
	folder, err := filepath.Abs(folder)
	if err != nil {
		return nil, fmt.Errorf("find the checkout of %s: %w", folder, err)
	}
	c, gitErr := openWithGit(folder)
	if gitErr == nil {
		return c, nil
	}
	c, err = openWithGoGit(folder)
	switch {
	case errors.Is(err, ErrNoCheckout):
		return nil, fmt.Errorf("%s: %w", folder, err)
	case err != nil:
		return nil, fmt.Errorf("open the checkout of %s: %w; without git: %w", folder, gitErr, err)
	}
	return c, nil
}

// AllowFetch lets git download the objects that a partial clone lacks when they are read.
// By default, reading a checkout does not use the network.
func (c *Checkout) AllowFetch() {
	if c.store.git != nil {
		c.store.git.allowFetch()
	}
}

// Revision resolves a Git revision such as a branch, tag, commit, HEAD~2 or origin/main.
func (c *Checkout) Revision(name string) (*Revision, error) {
	hash, err := c.repository.resolve(name)
	if err != nil {
		return nil, fmt.Errorf("the checkout has no revision %s: %w", printable.Text(name), err)
	}
	found, err := c.store.commit(hash)
	if err != nil {
		return nil, fmt.Errorf("read revision %s: %w", printable.Text(name), err)
	}
	return c.revision(found), nil
}

func (c *Checkout) revision(found *commit) *Revision {
	return &Revision{
		Commit: found.hash.String(), Committed: found.committed, Author: found.author, Subject: found.subject,
		TreeHash: found.tree.String(),
		Tree:     &treeFS{store: c.store, root: found.tree, when: found.committed, maxBlob: c.maxBlob},
	}
}

// Parted returns the merge base of a and b: their newest common ancestor.
func (c *Checkout) Parted(a, b *Revision) (*Revision, error) {
	if a.Commit == b.Commit {
		return a, nil
	}
	failed := func(err error) error {
		if c.Shallow() {
			err = errors.New("the checkout is shallow and lacks their history")
		}
		return fmt.Errorf("find the merge base of %.12s and %.12s: %w", a.Commit, b.Commit, err)
	}
	base, err := c.mergeBase(a.Commit, b.Commit)
	if err != nil {
		return nil, failed(err)
	}
	found, err := c.store.commit(base)
	if err != nil {
		return nil, failed(err)
	}
	return c.revision(found), nil
}

func (c *Checkout) mergeBase(a, b string) (plumbing.Hash, error) {
	if known, found := c.mergeBases.Load([2]string{a, b}); found {
		return known.(plumbing.Hash), nil
	}
	base, err := c.repository.mergeBase(a, b)
	if err == nil {
		c.mergeBases.Store([2]string{a, b}, base)
	}
	return base, err
}

// Shallow reports whether the checkout is a shallow clone.
func (c *Checkout) Shallow() bool {
	return len(c.repository.shallowCommits()) > 0
}

// RemoteURL returns the configured URL of a remote, for pushing without the user's git. An empty
// name selects the current branch's remote, or else origin.
func (c *Checkout) RemoteURL(name string) (string, error) {
	if name == "" {
		if name = c.repository.upstream(); c.repository.remoteURL(name) == "" {
			name = "origin"
		}
	}
	url := c.repository.remoteURL(name)
	if url == "" {
		return "", fmt.Errorf("the checkout %s has no remote %s to push to; add one with 'git remote add origin URL'", c.Dir, printable.Text(name))
	}
	return url, nil
}

// Author returns the commit author from the checkout's and the user's Git configuration. Unset
// fields are empty.
func (c *Checkout) Author(ctx context.Context) Author {
	return c.repository.author(ctx)
}

// UserAuthor returns the commit author from the user's global Git configuration.
func UserAuthor(ctx context.Context) Author {
	if author := authorByGit(ctx, "config", "--global"); author != (Author{}) {
		return author
	}
	settings, err := config.LoadConfig(config.GlobalScope)
	if err != nil {
		return Author{}
	}
	return Author{Name: settings.User.Name, Email: settings.User.Email}
}

// authorByGit asks git itself, which knows all places of its configuration. Empty where it isn't installed.
func authorByGit(ctx context.Context, arguments ...string) Author {
	get := func(key string) string {
		out, err := boundedexec.Output(gitexec.Command(ctx, gitexec.Options{}, append(slices.Clone(arguments), "--get", key)...))
		if err != nil {
			return ""
		}
		return strings.TrimSpace(string(out))
	}
	return Author{Name: get("user.name"), Email: get("user.email")}
}

// Ancestors yields the first-parent ancestors of a revision that the checkout has, newest first.
func (c *Checkout) Ancestors(revision *Revision) iter.Seq[*Revision] {
	return func(yield func(*Revision) bool) {
		shallow := c.repository.shallowCommits()
		at, err := c.store.commit(plumbing.NewHash(revision.Commit))
		for err == nil && len(at.parents) > 0 && !slices.Contains(shallow, at.hash) && c.store.has(at.parents[0]) {
			if at, err = c.store.commit(at.parents[0]); err != nil || !yield(c.revision(at)) {
				return
			}
		}
	}
}

// Incomplete reports whether a read of any revision has failed so far because a Git object is
// missing or corrupt, as in a partial clone.
func (c *Checkout) Incomplete() bool { return !c.store.usable() }
