package main

import (
	"errors"
	"fmt"
	"iter"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// baseRevision is what the change is meant for.
type baseRevision struct {
	name, how string
	tip, fork *gitsource.Revision
	// head is the commit that is checked out.
	head *gitsource.Revision
}

// findBase gives the revision that the change is compared with; nil when none is given and none can be guessed.
func (a *app) findBase(name string, place *repository) (*baseRevision, error) {
	candidates := []candidate{{revision: name}}
	if name == "" {
		candidates = guessBase(ciVariables{a.getenv})
	}
	if len(candidates) == 0 {
		return nil, nil
	}
	if place.checkout == nil {
		if name == "" {
			return nil, cannot(fmt.Errorf("the base can't be read%s: there is no Git checkout", candidates[0].how()), "check the repository out with git")
		}
		return nil, cannot(errors.New("--base needs a Git checkout, and there is none"), "check the repository out with git")
	}
	head, err := place.checkout.Revision("HEAD")
	if err != nil {
		return nil, cannot(err, "commit something first, or leave --base out")
	}
	for _, c := range candidates {
		var tip *gitsource.Revision
		if tip, err = place.checkout.Revision(c.revision); err != nil {
			continue
		}
		base := &baseRevision{name: c.revision, how: c.how(), tip: tip, fork: tip, head: head}
		if c.pushed {
			return base, nil
		}
		if base.fork, err = place.checkout.Parted(head, tip); err != nil {
			return nil, cannot(err, c.fetched(place.checkout.Shallow()))
		}
		return base, nil
	}
	last := candidates[len(candidates)-1]
	return nil, cannot(fmt.Errorf("the base can't be read%s: %w", last.how(), err), last.fetched(place.checkout.Shallow()))
}

// load reads the base's tip, its problems, and what the branch started from.
func (b *baseRevision) load(place *repository) (tip, fork *schema.Fleet, problems []schema.Problem) {
	tip, problems = place.load(b.tip.Tree)
	if b.fork.Commit == b.tip.Commit {
		return tip, tip, problems
	}
	fork, _ = place.load(b.fork.Tree)
	return tip, fork, problems
}

// maxHistory is how many commits before the base are searched for an earlier value.
const maxHistory = 1000

// history returns the fleets of the commits before the base.
func (b *baseRevision) history(place *repository) validate.History {
	return func(files ...string) iter.Seq[*schema.Fleet] {
		if len(files) == 0 {
			files = place.roots
		}
		return func(yield func(*schema.Fleet) bool) {
			left := maxHistory
			for revision := range place.checkout.Ancestors(b.tip) {
				fleet, _ := schema.Load(revision.Tree, files)
				if left--; !yield(fleet) || left == 0 {
					return
				}
			}
		}
	}
}

// checkBase fails if any part of the base could not be read. Patches are read on demand, so call it
// after all checks and before printing their result.
func (c *change) checkBase() error {
	if c.base == nil || !c.place.checkout.Incomplete() {
		return nil
	}
	return cannot(errors.New("the base can't be read: Git objects are missing or corrupt"),
		"in a partial clone, run `git fetch --refetch --no-filter origin` or clone without --filter; otherwise run `git fsck`")
}

// sayBase says what the change was compared with.
func (a *app) sayBase(base *baseRevision) {
	if base == nil {
		fmt.Fprintln(a.err, "there was no base to compare with, so only what one revision can show was checked; --base REVISION judges the change too")
		return
	}
	rest := ""
	switch {
	case base.head.Commit == base.tip.Commit:
		rest = "; that is what is checked out, so only what isn't committed was judged as a change"
	case base.fork.Commit != base.tip.Commit:
		rest = fmt.Sprintf("; the branch left it at %.12s, and what changed there since is counted in", base.fork.Commit)
	}
	fmt.Fprintf(a.err, "compared with %s (%.12s)%s%s\n", a.clean(base.name), base.tip.Commit, base.how, rest)
}
