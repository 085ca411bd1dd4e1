package access

import (
	"sync"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/schema"
)

// keptCommits bounds the decoded commits of a command that runs for days, such as the web UI.
const keptCommits = 8

// Checkout is the user's checkout as one command reads it. All parts of the command share it, so each
// file is decoded once. It follows the checkout's branches, and is safe for concurrent use.
type Checkout struct {
	*gitsource.Checkout
	scope  Scope
	caches decoded

	mu      sync.Mutex
	commits map[string]Fleets
}

// OpenCheckout opens the checkout that contains dir.
func OpenCheckout(dir string, scope Scope) (*Checkout, error) {
	checkout, err := gitsource.OpenCheckout(dir)
	if err != nil {
		return nil, err
	}
	return &Checkout{Checkout: checkout, scope: scope, commits: map[string]Fleets{}}, nil
}

// FleetAt is [Fleets.Of] at a revision.
func (c *Checkout) FleetAt(revision *gitsource.Revision, cluster string) (*schema.Fleet, []schema.Problem) {
	return c.FleetsAt(revision).Of(cluster)
}

// FleetsAt returns the fleets of a revision. They are shared, and must not be modified.
func (c *Checkout) FleetsAt(revision *gitsource.Revision) Fleets {
	c.mu.Lock()
	defer c.mu.Unlock()
	fleets, known := c.commits[revision.Commit]
	if known {
		return fleets
	}
	if len(c.commits) == keptCommits {
		clear(c.commits)
	}
	fleets = fleetsIn(revision.Tree, c.scope, &c.caches)
	c.commits[revision.Commit] = fleets
	return fleets
}
