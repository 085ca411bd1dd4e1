package gitsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/gofrs/flock"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/git/gitlocation"
	"ichor.maesh.dev/internal/text/printable"
)

// ErrNone means that no revision has been seen, or marked good, yet.
var ErrNone = errors.New("no revision yet")

// Source tracks one branch of a repository. It is safe for concurrent use. Only Poll uses the
// network.
type Source struct {
	config   Config
	clock    clock.Clock
	location gitlocation.Location
	lock     *flock.Flock
	store    *store
	history  *history

	// polling is held for a whole Poll, and guards what only Poll uses.
	polling sync.Mutex
	http    *http.Transport
	httpCA  []byte
	// rewound is set once AllowRewind let a tip pass.
	rewound bool
	// lost is a commit that was seen and that the server no longer sends: no use in cloning for it again.
	lost string
	// refused is the tip that was last refused because it rewinds history.
	refused RewoundError
	// maxPacks is how many packs the clone may grow to, one a fetch, before it is made anew as one.
	maxPacks int

	mu      sync.Mutex
	closed  bool
	record  record
	current *Revision
	stats   Stats
	branch  string
}

// Branch returns the name of the watched branch, or "" before the server has named its default.
func (s *Source) Branch() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.config.Branch, s.branch)
}

// Stats counts what a Source did since it was opened.
type Stats struct {
	// Polls counts lookups of the branch tip, Fetches counts downloads including clones, and Clones
	// counts downloads of the full history.
	Polls, Fetches, Clones int64
	// LastSuccess is when a poll last succeeded; zero if none did.
	LastSuccess time.Time
}

// Open validates config and locks the cache directory. It does not use the network; Poll reports
// credential and server errors.
func Open(config Config, clk clock.Clock) (*Source, error) {
	where, err := gitlocation.Parse(config.URL)
	if err != nil {
		return nil, err
	}
	if err := config.check(where); err != nil {
		return nil, err
	}
	if config.Cache, err = filepath.Abs(config.Cache); err != nil {
		return nil, explainCache(config.Cache, err)
	}
	s := &Source{config: config.withDefaults(), clock: clk, location: where, maxPacks: 200}
	if err := os.MkdirAll(config.Cache, 0o700); err != nil {
		return nil, explainCache(config.Cache, err)
	}
	lock := flock.New(filepath.Join(config.Cache, "lock"), flock.SetFlag(os.O_RDWR|os.O_CREATE))
	free, err := lock.TryLock()
	if err != nil {
		return nil, explainCache(config.Cache, err)
	}
	if !free {
		return nil, fmt.Errorf("the cache directory %s is in use by another ichor; stop that one, or set --cache to "+
			"another directory", config.Cache)
	}
	s.lock = lock
	if s.record, err = readRecord(s.recordPath()); err != nil {
		_ = lock.Unlock()
		return nil, err
	}
	if other := s.record.Repository; other != "" && other != where.Shown {
		_ = lock.Unlock()
		return nil, fmt.Errorf("the cache directory %s belongs to another repository, %s; set --cache to another "+
			"directory, or delete this one if the repository has moved", config.Cache, printable.Text(other))
	}
	s.sweep()
	s.store = newStore(s.clonePath())
	s.store.reopen()
	s.history = newHistory(s.store)
	return s, nil
}

// sweep removes what an earlier process left half done.
func (s *Source) sweep() {
	_ = os.RemoveAll(s.newClonePath())
	torn, _ := filepath.Glob(filepath.Join(s.config.Cache, wholefile.Prefix+"*"))
	for _, file := range torn {
		_ = os.Remove(file)
	}
	sweepPacks(s.clonePath())
}

func (s *Source) recordPath() string   { return filepath.Join(s.config.Cache, "record.json") }
func (s *Source) clonePath() string    { return filepath.Join(s.config.Cache, "clone.git") }
func (s *Source) newClonePath() string { return filepath.Join(s.config.Cache, "clone.new") }

// Close waits for any running Poll and unlocks the cache directory.
func (s *Source) Close() error {
	s.polling.Lock()
	defer s.polling.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	if s.http != nil {
		s.http.CloseIdleConnections()
	}
	s.store.close()
	return s.lock.Unlock()
}

// Seen returns the newest revision that Poll accepted, or [ErrNone]. It works across restarts and
// does not use the network.
func (s *Source) Seen() (*Revision, error) {
	s.mu.Lock()
	current, seen := s.current, s.record.Seen
	s.mu.Unlock()
	if current != nil && current.Commit == seen {
		return current, nil
	}
	return s.recorded(seen)
}

// LastGood returns the revision last passed to MarkGood, even before a restart, or [ErrNone].
func (s *Source) LastGood() (*Revision, error) {
	_, good := s.recordedCommits()
	return s.recorded(good)
}

func (s *Source) recorded(commit string) (*Revision, error) {
	if commit == "" {
		return nil, ErrNone
	}
	return s.At(commit)
}

// MarkGood records commit as the last good revision. The record is on disk when it returns nil.
func (s *Source) MarkGood(commit string) error {
	if !isHash(commit) || !s.store.has(plumbing.NewHash(commit)) {
		return fmt.Errorf("cannot mark commit %.12s as good: it is not in the clone", printable.Text(commit))
	}
	return s.updateRecord(func(r *record) { r.Good = commit })
}

// updateRecord changes the record on disk and then in memory; on disk whole or not at all.
func (s *Source) updateRecord(change func(*record)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.record
	next.Repository = s.location.Shown
	change(&next)
	if next == s.record {
		return nil
	}
	if err := next.write(s.recordPath()); err != nil {
		return explainCache(s.config.Cache, err)
	}
	s.record = next
	return nil
}

// At returns the revision of a cached commit, given its full hash.
func (s *Source) At(commit string) (*Revision, error) {
	if !isHash(commit) {
		return nil, fmt.Errorf("invalid commit %.60q; it must be 40 lower-case hex digits", commit)
	}
	hash := plumbing.NewHash(commit)
	if !s.store.has(hash) {
		return nil, fmt.Errorf("commit %.12s is not in the cached clone; the next poll fetches it if the server still has it", commit)
	}
	return s.revision(hash, nil)
}

// revision gives a commit, with only the named files if any are named.
func (s *Source) revision(hash plumbing.Hash, only map[string]bool) (*Revision, error) {
	c, err := s.store.commit(hash)
	if err != nil {
		return nil, err
	}
	return &Revision{
		Commit:    hash.String(),
		Committed: c.committed,
		Author:    c.author,
		Subject:   c.subject,
		Parents:   names(c.parents),
		TreeHash:  c.tree.String(),
		Tree:      &treeFS{store: s.store, root: c.tree, when: c.committed, maxBlob: s.config.MaxBlob, only: only},
	}, nil
}

func names(hashes []plumbing.Hash) []string {
	list := make([]string, 0, len(hashes))
	for _, hash := range hashes {
		list = append(list, hash.String())
	}
	return list
}

// Object returns the raw object of a cached commit, given its full hash, for signature
// verification. The bytes are guaranteed to match the hash.
func (s *Source) Object(commit string) ([]byte, error) {
	if !isHash(commit) {
		return nil, fmt.Errorf("invalid commit %.60q; it must be 40 lower-case hex digits", commit)
	}
	return s.store.read(plumbing.NewHash(commit), plumbing.CommitObject, maxMeta)
}

// Since returns the commits in the first-parent history of to that descend from from, oldest first
// and ending with to. If from is empty, unknown or not an ancestor (after an allowed force push),
// it returns only to. If they are equal, it returns none.
func (s *Source) Since(ctx context.Context, from, to string) ([]*Revision, error) {
	if !isHash(to) || (from != "" && !isHash(from)) {
		return nil, fmt.Errorf("invalid commit range %.60q to %.60q; each must be 40 lower-case hex digits", from, to)
	}
	line, err := s.history.since(ctx, plumbing.NewHash(from), plumbing.NewHash(to))
	if err != nil {
		return nil, fmt.Errorf("listing the commits from %.12s to %.12s: %w", from, to, err)
	}
	revisions := make([]*Revision, 0, len(line))
	for _, hash := range line {
		revision, err := s.revision(hash, nil)
		if err != nil {
			return nil, err
		}
		revisions = append(revisions, revision)
	}
	return revisions, nil
}

// Approved walks back through the first-parent history of revision while approved returns true, and
// returns the oldest such commit. Its Committed field is the approval time.
//
// The file is the path of the approved object in revision (TalosMachine.Source.File). The callback
// runs only for commits that change that file, and sees a Tree with a single file and the
// .ichorignore files above it. It must find the object by kind, cluster and name instead of by
// path, because it is called for each file from which the object may have moved.
func (s *Source) Approved(ctx context.Context, revision *Revision, file string, approved func(*Revision) (bool, error)) (*Revision, error) {
	narrow := func(at plumbing.Hash, files ...string) (*Revision, error) {
		return s.revision(at, withIgnoreFiles(files))
	}
	at, err := s.history.approved(ctx, plumbing.NewHash(revision.Commit), file, narrow, approved)
	if err != nil {
		return nil, fmt.Errorf("cannot find the commit that approved %s: %w", printable.Text(file), err)
	}
	return s.revision(at, nil)
}

// Stats returns the current counters.
func (s *Source) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

func (s *Source) count(add func(*Stats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	add(&s.stats)
}

// Jitter lengthens or shortens interval by up to 10% to spread out polls. The value of random must
// be in [0, 1).
func Jitter(interval time.Duration, random float64) time.Duration {
	return interval - interval/10 + time.Duration(random*float64(interval/5))
}
