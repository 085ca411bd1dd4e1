// Package change loads a working tree and the base revision that it is validated against.
package change

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/proposal"
)

// Change is a proposed fleet and, if known, the revision that it will be merged into.
type Change struct {
	Repo     *Repository
	Base     *Base
	Old      *schema.Fleet
	History  validate.History
	Proposal proposal.Proposal
	// Uncompared has a warning for each cluster that Old lacks although it may not be new.
	Uncompared []validate.Finding
	// applied is the commit of Old if a cluster is on it, and empty if the change is to be merged.
	applied string
}

// Close closes the repository.
func (c *Change) Close() { _ = c.Repo.Close() }

// Load reads the documents under path and applies the branch's changes to the tip of its base.
// The saved paths narrow path as [Roots] describes.
// If baseName is empty, the base is detected from CI environment variables.
func Load(path string, saved []string, baseName string, getenv func(string) string, options ...schema.LoadOption) (*Change, error) {
	return load(path, saved, func(repo *Repository) (*Base, error) { return findBase(baseName, repo, getenv) }, options)
}

// LoadSince is [Load] for a working tree that replaces a commit instead of being merged into it.
// That commit need not be an ancestor. If it is empty, there is no base.
func LoadSince(path string, saved []string, commit string) (*Change, error) {
	c, err := load(path, saved, func(repo *Repository) (*Base, error) {
		if commit == "" {
			return nil, nil
		}
		base, err := resolveBase([]candidate{{revision: commit, pushed: true}}, true, repo)
		if base != nil {
			base.Name = "the applied commit"
		}
		return base, err
	}, nil)
	if err != nil {
		return nil, err
	}
	c.applied = commit
	return c, nil
}

func load(path string, saved []string, base func(*Repository) (*Base, error), options []schema.LoadOption) (*Change, error) {
	repo, err := OpenRepository(path, saved...)
	if err != nil {
		return nil, err
	}
	c := &Change{Repo: repo}
	if c.Base, err = base(repo); err != nil {
		c.Close()
		return nil, err
	}
	if c.Base != nil {
		options = append(slices.Clip(options), schema.Seeding(&repo.decoded))
	}
	fleet, problems := repo.Load(options...)
	c.Proposal = proposal.Proposal{Fleet: fleet, Problems: problems}
	if c.Base != nil {
		tip, fork := c.Base.load(repo)
		c.Base.Moved = tip.Moved
		c.History = c.Base.history(repo)
		c.Old = c.History.Repair(tip.Fleet, tip.Problems)
		c.Proposal = proposal.Propose(fork, tip.Fleet, fleet, problems)
		c.Uncompared = c.uncompared(tip)
	}
	if fleet.Files == 0 && (c.Old == nil || c.Old.Files == 0) && len(problems) == 0 {
		c.Close()
		return nil, failure.New(fmt.Errorf("%s contains no .yaml or .yml files", path), "specify the path of a fleet repository")
	}
	hidden, err := repo.hiddenFiles(fleet)
	if err != nil {
		c.Close()
		return nil, failure.New(err, "check the repository with 'git status'")
	}
	c.Proposal.Findings = append(c.Proposal.Findings, hidden...)
	c.Proposal.Findings = append(c.Proposal.Findings, c.unknownAccepts()...)
	return c, nil
}
