package gitsource

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"ichor.maesh.dev/internal/git/signedcommit"
	"ichor.maesh.dev/internal/text/printable"
)

// pushAttempts is how often files are put on a branch's tip anew when others push to it meanwhile.
const pushAttempts = 5

// Errors of [Remote.Add] that callers act on.
var (
	// ErrTaken means that the branch has a different file at the same path.
	ErrTaken = errors.New("the branch already has a different file with that name")
	// ErrMoving means that the branch changed during every attempt, so nothing was pushed.
	ErrMoving = errors.New("the branch moved during every attempt")
)

// Addition is a set of files to write in one commit.
type Addition struct {
	// Files are contents by path, slash-separated from the top of the repository.
	Files map[string][]byte
	// Replaces holds the exact current contents of those files that already exist. No other file is
	// ever replaced.
	Replaces map[string][]byte
	// Deletes holds the content IDs of files to delete, by path. A file with other content stays.
	Deletes map[string]string
	// Message is the commit message.
	Message string
	// Sign, if set, signs the commit object unless the user's git signs it.
	Sign func(object []byte) ([]byte, error)
}

// Added is the result of [Remote.Add].
type Added struct {
	// Commit is the pushed commit, and Onto is its parent. Commit is empty if identical files
	// already existed, as after an unacknowledged push.
	Commit, Onto string
	// Attempts counts the pushes, including retries after concurrent updates.
	Attempts int
}

// Remote is a remote repository to which files can be added.
type Remote struct {
	road road
	// pushed are the branches that were pushed to: what was seen of them before is old.
	pushed map[string]bool
}

// road is a way to a repository: with the user's own git, or without any.
type road interface {
	// shown is the repository's URL without anything secret.
	shown() string
	defaultBranch(ctx context.Context) (string, error)
	// tip fetches the newest commit of a branch; zero where there is no such branch. Where it needn't be fresh, what was seen
	// last serves.
	tip(ctx context.Context, branch string, fresh bool) (plumbing.Hash, error)
	// objects reads what was fetched, and write stores an object beside it.
	objects() *store
	write(kind plumbing.ObjectType, data []byte) (plumbing.Hash, error)
	commit(ctx context.Context, tree, parent plumbing.Hash, addition Addition) (plumbing.Hash, error)
	// send has the branch point to a commit if it points to old still (zero: if it isn't there).
	send(ctx context.Context, branch string, old, commit plumbing.Hash) error
	close() error
}

// Shown returns the repository's URL without credentials.
func (r *Remote) Shown() string { return r.road.shown() }

// DefaultBranch returns the server's default branch.
func (r *Remote) DefaultBranch(ctx context.Context) (string, error) { return r.road.defaultBranch(ctx) }

// Close releases the Remote's resources.
func (r *Remote) Close() error { return r.road.close() }

// Tip fetches the tip of a branch, or returns nil if the branch does not exist. The first lookup is
// cached until this Remote pushes to the branch.
func (r *Remote) Tip(ctx context.Context, branch string) (*Revision, error) {
	if err := checkBranch(branch); err != nil {
		return nil, err
	}
	hash, err := r.road.tip(ctx, branch, r.pushed[branch])
	if err != nil || hash.IsZero() {
		return nil, err
	}
	objects := r.road.objects()
	found, err := objects.commit(hash)
	if err != nil {
		return nil, fmt.Errorf("read commit %.12s of %s: %w", hash, r.Shown(), err)
	}
	return &Revision{Commit: hash.String(), Committed: found.committed, Author: found.author, Subject: found.subject, TreeHash: found.tree.String(),
		Tree: &treeFS{store: objects, root: found.tree, when: found.committed, maxBlob: Config{}.withDefaults().MaxBlob}}, nil
}

func checkBranch(branch string) error {
	if err := plumbing.NewBranchReferenceName(branch).Validate(); err != nil || branch == "" || branch == "HEAD" {
		return fmt.Errorf("%q is not a branch name, such as main or release/1.2", printable.Text(branch))
	}
	return nil
}

// Add pushes one commit that only changes the given files to branch. A missing branch is created from
// the tip of base. After a concurrent push, Add retries on the new tip.
func (r *Remote) Add(ctx context.Context, branch, base string, addition Addition) (*Added, error) {
	if err := errors.Join(checkBranch(branch), checkBranch(base)); err != nil {
		return nil, err
	}
	for name := range addition.Files {
		if !fs.ValidPath(name) || name == "." {
			return nil, fmt.Errorf("%q is not a valid file path in a repository", printable.Text(name))
		}
	}
	added := &Added{}
	for {
		// A push says by itself that the branch has moved since.
		old, err := r.road.tip(ctx, branch, r.pushed[branch])
		if err != nil {
			return nil, err
		}
		onto := old
		if old.IsZero() {
			if onto, err = r.road.tip(ctx, base, true); err != nil {
				return nil, err
			}
			if onto.IsZero() {
				return nil, fmt.Errorf("%s has no branch %s, and no branch %s to create it from", r.Shown(), branch, base)
			}
		}
		there, err := r.there(onto, addition)
		if err != nil || there {
			return added, err
		}
		commit, err := r.make(ctx, onto, addition)
		if err != nil {
			return nil, err
		}
		added.Attempts++
		r.pushed[branch] = true
		failed := r.road.send(ctx, branch, old, commit)
		if failed == nil {
			added.Commit, added.Onto = commit.String(), onto.String()
			return added, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%w; the push may have succeeded, so check branch %s", failed, branch)
		}
		// The answer may have been lost, or someone was faster: what the branch holds now tells.
		now, err := r.road.tip(ctx, branch, true)
		switch {
		case err != nil:
			return nil, fmt.Errorf("%w (cannot tell whether the push succeeded: %w)", failed, err)
		case now == commit:
			added.Commit, added.Onto = commit.String(), onto.String()
			return added, nil
		case now == old:
			return nil, failed
		case added.Attempts == pushAttempts:
			return nil, fmt.Errorf("cannot push to branch %s of %s: %w (%d attempts); try again", branch, r.Shown(), ErrMoving, added.Attempts)
		}
	}
}

// there says whether a commit holds all of the files, with these bytes. [ErrTaken] where it holds another of that name.
func (r *Remote) there(at plumbing.Hash, addition Addition) (bool, error) {
	objects := r.road.objects()
	found, err := objects.commit(at)
	if err != nil {
		return false, fmt.Errorf("read commit %.12s of %s: %w", at, r.Shown(), err)
	}
	tree := &treeFS{store: objects, root: found.tree, maxBlob: Config{}.withDefaults().MaxBlob}
	same := 0
	for name, data := range addition.Files {
		held, err := tree.ReadFile(name)
		before, replaces := addition.Replaces[name]
		switch {
		case errors.Is(err, fs.ErrNotExist) && !replaces:
		case err == nil && bytes.Equal(held, data):
			same++
		case err == nil && replaces && bytes.Equal(held, before):
		default:
			return false, fmt.Errorf("%s at %.12s: %w", name, at, ErrTaken)
		}
	}
	return same == len(addition.Files), nil
}

// make makes the commit: the files, the folders that hold them, and nothing else.
func (r *Remote) make(ctx context.Context, onto plumbing.Hash, addition Addition) (plumbing.Hash, error) {
	failed := func(err error) (plumbing.Hash, error) {
		return plumbing.ZeroHash, fmt.Errorf("create a commit on %.12s of %s: %w", onto, r.Shown(), err)
	}
	found, err := r.road.objects().commit(onto)
	if err != nil {
		return failed(err)
	}
	tree := found.tree
	for _, name := range slices.Sorted(maps.Keys(addition.Files)) {
		blob, err := r.road.write(plumbing.BlobObject, addition.Files[name])
		if err != nil {
			return failed(err)
		}
		if tree, err = r.put(tree, name, blob); err != nil {
			return failed(err)
		}
	}
	if tree, err = r.without(tree, addition.Deletes); err != nil {
		return failed(err)
	}
	commit, err := r.road.commit(ctx, tree, onto, addition)
	if err != nil {
		return failed(err)
	}
	return commit, nil
}

// signed gives the object of a commit with its signature.
func (a Addition) signed(object []byte) ([]byte, error) {
	if a.Sign == nil {
		return object, nil
	}
	signature, err := a.Sign(object)
	if err != nil {
		return nil, fmt.Errorf("sign the commit: %w", err)
	}
	return signedcommit.WithSignature(object, signature), nil
}

// put gives a folder with one file more, at a path below it.
func (r *Remote) put(tree plumbing.Hash, name string, blob plumbing.Hash) (plumbing.Hash, error) {
	var entries []rawEntry
	if !tree.IsZero() {
		data, err := r.road.objects().read(tree, plumbing.TreeObject, maxMeta)
		if err != nil {
			return plumbing.ZeroHash, err
		}
		if entries, err = readEntries(data); err != nil {
			return plumbing.ZeroHash, err
		}
	}
	first, rest := name, ""
	if at := bytes.IndexByte([]byte(name), '/'); at >= 0 {
		first, rest = name[:at], name[at+1:]
	}
	at := slices.IndexFunc(entries, func(e rawEntry) bool { return e.name == first })
	entry := rawEntry{mode: "100644", name: first, hash: blob}
	if rest != "" {
		existing := plumbing.ZeroHash
		if at >= 0 {
			if !entries[at].folder() {
				return plumbing.ZeroHash, fmt.Errorf("%s is not a directory, so it cannot contain %s", printable.Text(first), path.Base(name))
			}
			existing = entries[at].hash
		}
		held, err := r.put(existing, rest, blob)
		if err != nil {
			return plumbing.ZeroHash, err
		}
		entry = rawEntry{mode: "40000", name: first, hash: held}
	}
	if at >= 0 {
		entries[at] = entry
	} else {
		entries = append(entries, entry)
	}
	return r.road.write(plumbing.TreeObject, writeEntries(entries))
}

// without returns a directory without some files below it, given as for [Addition.Deletes]. It
// returns zero if nothing is left, because Git has no empty directories.
func (r *Remote) without(tree plumbing.Hash, deletes map[string]string) (plumbing.Hash, error) {
	if len(deletes) == 0 {
		return tree, nil
	}
	data, err := r.road.objects().read(tree, plumbing.TreeObject, maxMeta)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	entries, err := readEntries(data)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	var kept []rawEntry
	for _, e := range entries {
		if e.folder() {
			if e.hash, err = r.without(e.hash, below(deletes, e.name)); err != nil {
				return plumbing.ZeroHash, err
			}
		}
		if !e.hash.IsZero() && deletes[e.name] != e.hash.String() {
			kept = append(kept, e)
		}
	}
	if len(kept) == 0 {
		return plumbing.ZeroHash, nil
	}
	return r.road.write(plumbing.TreeObject, writeEntries(kept))
}

// below returns the entries for the paths in a directory, relative to it.
func below(byPath map[string]string, dir string) map[string]string {
	found := map[string]string{}
	for name, value := range byPath {
		if rest, isBelow := strings.CutPrefix(name, dir+"/"); isBelow {
			found[rest] = value
		}
	}
	return found
}

// rawEntry is a name in a folder as Git stores it. What isn't understood here is kept.
type rawEntry struct {
	mode, name string
	hash       plumbing.Hash
}

func (e rawEntry) folder() bool { return e.mode == "40000" || e.mode == "040000" }

// sortName is what Git sorts folders by: as if their names ended in a slash.
func (e rawEntry) sortName() string {
	if e.folder() {
		return e.name + "/"
	}
	return e.name
}

func readEntries(data []byte) ([]rawEntry, error) {
	var entries []rawEntry
	for len(data) > 0 {
		mode, rest, found := bytes.Cut(data, []byte{' '})
		name, rest, ended := bytes.Cut(rest, []byte{0})
		if !found || !ended || len(rest) < 20 {
			return nil, errors.New("a Git tree is malformed")
		}
		entries = append(entries, rawEntry{mode: string(mode), name: string(name), hash: plumbing.Hash(rest[:20])})
		data = rest[20:]
	}
	return entries, nil
}

func writeEntries(entries []rawEntry) []byte {
	slices.SortStableFunc(entries, func(a, b rawEntry) int { return bytes.Compare([]byte(a.sortName()), []byte(b.sortName())) })
	var out bytes.Buffer
	for _, e := range entries {
		out.WriteString(e.mode + " " + e.name + "\x00")
		out.Write(e.hash[:])
	}
	return out.Bytes()
}
