package change

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// Base is the revision that a change will be merged into.
type Base struct {
	Name, Origin    string
	Tip, Fork, Head *gitsource.Revision
	// Moved has the file at Tip of each cluster that was outside the roots, by name.
	Moved map[string]string
}

// findBase returns nil if no base is named or detected.
func findBase(name string, repo *Repository, getenv func(string) string) (*Base, error) {
	candidates := []candidate{{revision: name}}
	if name == "" {
		candidates = guessBase(ciVariables{getenv})
	}
	if len(candidates) == 0 {
		return nil, nil
	}
	return resolveBase(candidates, name != "", repo)
}

// resolveBase returns the first candidate that the checkout has.
func resolveBase(candidates []candidate, named bool, repo *Repository) (*Base, error) {
	if repo.Checkout == nil {
		if !named {
			return nil, failure.New(fmt.Errorf("cannot read the base%s: not in a Git checkout", candidates[0].origin()), "clone the repository with git")
		}
		return nil, failure.New(errors.New("--base requires a Git checkout"), "clone the repository with git")
	}
	repo.Checkout.AllowFetch()
	head, err := repo.Checkout.Revision("HEAD")
	if err != nil {
		return nil, failure.New(err, "make a commit first, or omit --base")
	}
	for _, c := range candidates {
		var tip *gitsource.Revision
		if tip, err = repo.Checkout.Revision(c.revision); err != nil {
			continue
		}
		base := &Base{Name: c.revision, Origin: c.origin(), Tip: tip, Fork: tip, Head: head}
		if c.pushed {
			return base, nil
		}
		if base.Fork, err = repo.Checkout.Parted(head, tip); err != nil {
			return nil, failure.New(err, c.fetchHint(repo.Checkout))
		}
		return base, nil
	}
	last := candidates[len(candidates)-1]
	return nil, failure.New(fmt.Errorf("cannot read the base%s: %w", last.origin(), err), last.fetchHint(repo.Checkout))
}

// load returns the fleets at the tip and the merge base.
func (b *Base) load(repo *Repository) (tip relocation.Earlier, fork *schema.Fleet) {
	tip = repo.loadCommit(b.Tip)
	if b.Fork.Commit == b.Tip.Commit {
		return tip, tip.Fleet
	}
	return tip, repo.loadCommit(b.Fork).Fleet
}

// maxHistory is how many commits before the base are searched for an earlier value.
const maxHistory = 1000

// history returns the fleets of the commits before the base.
func (b *Base) history(repo *Repository) validate.History {
	return func(files ...string) iter.Seq[*schema.Fleet] {
		return func(yield func(*schema.Fleet) bool) {
			left := maxHistory
			for revision := range repo.Checkout.Ancestors(b.Tip) {
				left--
				if !yield(repo.loadFiles(revision, files)) || left == 0 {
					return
				}
			}
		}
	}
}

// loadFiles reads some files of a commit. It reads the whole fleet if none are named, or if the
// commit precedes a move of the roots.
func (r *Repository) loadFiles(revision *gitsource.Revision, files []string) *schema.Fleet {
	moved := len(relocation.Existing(revision.Tree, r.Roots)) == 0 && len(relocation.Existing(revision.Tree, files)) == 0
	if len(files) == 0 || moved {
		return r.tracker.Load(revision).Fleet
	}
	fleet, _ := schema.Load(revision.Tree, files) // The fleet lists what is broken.
	return fleet
}

// CheckBase fails if any part of the base could not be read. Patches are read on demand, so call it
// after all checks and before printing their result.
func (c *Change) CheckBase() error {
	if c.Base == nil || !c.Repo.Checkout.Incomplete() {
		return nil
	}
	return failure.New(errors.New("cannot read the base: Git objects are missing or corrupt"),
		"in a partial clone, run `git fetch --refetch --no-filter origin` or clone without --filter; otherwise run `git fsck`")
}

// BaseTree returns the files of the base that [Load] would compare a checkout with, or nil if it
// cannot read one.
func BaseTree(checkout *gitsource.Checkout, name string, getenv func(string) string) fs.FS {
	base, err := findBase(name, &Repository{Checkout: checkout}, getenv)
	if err != nil || base == nil {
		return nil
	}
	return base.Tip.Tree
}
