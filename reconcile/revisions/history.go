// Package revisions selects the commit that each cluster is on.
//
// Each cluster stays on its own last valid commit, and moves through newer ones one at a time, apart
// from a long backlog's changes to patches that cannot affect the result. A [History] loads and validates each step
// once for all clusters. It validates only the clusters whose files the step changes, where the result
// is the same as for the whole fleet.
package revisions

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/plaintext"
)

// Source is the part of the watched branch that a History reads.
type Source interface {
	At(commit string) (*gitsource.Revision, error)
	Object(commit string) ([]byte, error)
	Since(ctx context.Context, from, to string) ([]*gitsource.Revision, error)
	Descends(ctx context.Context, tip, ancestor string) (bool, error)
}

// Validator validates the change between two fleets.
type Validator interface {
	Check(old, proposed *schema.Fleet, opts ...validate.Option) []validate.Finding
}

// Config configures a History.
type Config struct {
	Source    Source
	Validator Validator
	// Roots are the directories to load. Empty means the entire repository.
	Roots []string
	// Decode, if set, replaces the loading of Roots.
	Decode func(*gitsource.Revision) (*schema.Fleet, []schema.Problem)
	// AllowRewind lets each cluster accept one revision that does not descend from its current one.
	AllowRewind bool
	// Backups is false if the agent ignores backup documents.
	Backups bool
	// Identities decrypt patches. If it is nil, only the validator's rules are checked.
	Identities func() (*sealed.Identities, error)
	// Signers is called on every use. If it is nil, commits need no signature.
	Signers func() (operation.CommitSigners, error)
}

const (
	// maxLoaded bounds the revisions in memory.
	maxLoaded = 64
	// maxCached bounds the cached results and their findings to about 30 MiB.
	maxCached = 1 << 16
	// maxSearch bounds the commits that Find visits.
	maxSearch = 5000
)

// History loads and validates the revisions of a branch. It is safe for concurrent use.
type History struct {
	config Config
	// recentChanges is how many of the newest changes to a cluster always get a step.
	recentChanges int
	// decoded and searched skip the files that a commit leaves unchanged.
	decoded  schema.LoadCache
	searched plaintext.SecretCache
	// idle spares the rules for commits that do not touch the fleet.
	idle atomic.Pointer[idleVerdict]

	mu       sync.Mutex
	loaded   map[string]*Contents
	verdicts map[step]func() validate.Stopped
	changes  map[step]func() contentChange
	secrets  map[step]func() []validate.Finding
	// findings and keys hold results for single clusters.
	findings map[[2]Digest][]validate.Finding
	keys     map[Digest][]uint64
	// cached counts the entries of the five caches above, and their findings.
	cached int
	// rewound holds the clusters that have used their one rewind.
	rewound map[string]bool
	// followed is the revision whose clusters are found in earlier ones. It is zero without roots.
	followed followed
	// relocated caches LoadToCompare by commit.
	relocated map[string]*Contents
}

// step is a change from one commit to another. The base is empty for a first revision.
type step struct{ base, commit string }

// New returns an empty History.
func New(config Config) *History {
	if len(config.Roots) == 0 {
		config.Roots = []string{"."}
	}
	return &History{
		config: config, recentChanges: clusterstate.MaxHistory, loaded: map[string]*Contents{}, rewound: map[string]bool{},
		verdicts: map[step]func() validate.Stopped{}, changes: map[step]func() contentChange{}, secrets: map[step]func() []validate.Finding{},
		findings: map[[2]Digest][]validate.Finding{}, keys: map[Digest][]uint64{},
	}
}

// Load returns the documents of a revision, or nil for a nil revision.
func (h *History) Load(revision *gitsource.Revision) *Contents {
	if revision == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if contents := h.loaded[revision.Commit]; contents != nil {
		return contents
	}
	if len(h.loaded) >= maxLoaded {
		clear(h.loaded)
	}
	fleet, problems := h.decode(revision)
	contents := NewContents(revision, fleet, problems)
	h.loaded[revision.Commit] = contents
	return contents
}

func (h *History) decode(revision *gitsource.Revision) (*schema.Fleet, []schema.Problem) {
	if h.config.Decode != nil {
		return h.config.Decode(revision)
	}
	return schema.Load(revision.Tree, h.config.Roots, schema.Cached(&h.decoded))
}

// errNotFound means that no recent commit matches.
var errNotFound = errors.New("no commit on the branch can be applied")

// Find returns the newest commit on the first-parent line of head that matches.
func (h *History) Find(head *gitsource.Revision, matches func(*gitsource.Revision) bool) (*gitsource.Revision, error) {
	at := head
	for range maxSearch {
		if matches(at) {
			return at, nil
		}
		if len(at.Parents) == 0 {
			break
		}
		parent, err := h.config.Source.At(at.Parents[0])
		if err != nil {
			return nil, err
		}
		at = parent
	}
	return nil, errNotFound
}

// reserve accounts for more cache entries, and empties full caches. The caller holds h.mu.
func (h *History) reserve(entries int) {
	if h.cached += entries; h.cached > maxCached {
		clear(h.verdicts)
		clear(h.changes)
		clear(h.secrets)
		clear(h.findings)
		clear(h.keys)
		h.cached = entries
	}
}

// oncePerStep returns the cached result for a step. Concurrent callers wait for one computation.
func oncePerStep[T any](h *History, cache map[step]func() T, base, revision *gitsource.Revision, compute func() T) T {
	key := step{commit: revision.Commit}
	if base != nil {
		key.base = base.Commit
	}
	h.mu.Lock()
	result, known := cache[key]
	if !known {
		result = sync.OnceValue(compute)
		h.reserve(1)
		cache[key] = result
	}
	h.mu.Unlock()
	return result()
}
