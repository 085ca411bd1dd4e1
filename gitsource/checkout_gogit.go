package gitsource

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/storage/filesystem"
)

// goGitRepository reads a checkout without running any program. It supports fewer layouts than Git.
type goGitRepository struct {
	dir string
	git *git.Repository
	// store has the storage of git. Its lock guards that, because go-git is not safe for concurrent use.
	store *store
}

func openWithGoGit(folder string) (*Checkout, error) {
	repository, err := git.PlainOpenWithOptions(folder, &git.PlainOpenOptions{DetectDotGit: true, EnableDotGitCommonDir: true})
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return nil, ErrNoCheckout
	}
	if err != nil {
		return nil, err
	}
	worktree, err := repository.Worktree()
	if err != nil {
		return nil, err
	}
	storage, ok := repository.Storer.(*filesystem.Storage)
	if !ok {
		return nil, fmt.Errorf("unsupported storage type %T", repository.Storer)
	}
	dir := worktree.Filesystem.Root()
	objects := &store{storage: storage}
	return newCheckout(dir, goGitRepository{dir, repository, objects}, objects), nil
}

func (r goGitRepository) resolve(name string) (plumbing.Hash, error) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	hash, err := r.git.ResolveRevision(plumbing.Revision(name))
	if err != nil { // The commit may be in a pack that is newer than the checkout's index of them.
		r.store.storage.Reindex()
		hash, err = r.git.ResolveRevision(plumbing.Revision(name))
	}
	if err != nil {
		return plumbing.ZeroHash, err
	}
	return *hash, nil
}

func (r goGitRepository) mergeBase(a, b string) (plumbing.Hash, error) {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()
	first, err := r.git.CommitObject(plumbing.NewHash(a))
	if err != nil {
		return plumbing.ZeroHash, err
	}
	second, err := r.git.CommitObject(plumbing.NewHash(b))
	if err != nil {
		return plumbing.ZeroHash, err
	}
	ancestors, err := first.MergeBase(second)
	if err != nil {
		return plumbing.ZeroHash, err
	}
	if len(ancestors) == 0 {
		return plumbing.ZeroHash, errUnrelated
	}
	return ancestors[0].Hash, nil
}

func (r goGitRepository) shallowCommits() []plumbing.Hash {
	commits, _ := r.git.Storer.Shallow()
	return commits
}

func (r goGitRepository) upstream() string {
	head, err := r.git.Reference(plumbing.HEAD, false)
	if err != nil {
		return ""
	}
	branch, err := r.git.Branch(head.Target().Short())
	if err != nil {
		return ""
	}
	return branch.Remote
}

func (r goGitRepository) remoteURL(name string) string {
	remote, err := r.git.Remote(name)
	if err != nil || len(remote.Config().URLs) == 0 {
		return ""
	}
	return remote.Config().URLs[0]
}

func (r goGitRepository) author(ctx context.Context) Author {
	if author := authorByGit(ctx, "-C", r.dir, "config"); author != (Author{}) {
		return author
	}
	settings, err := r.git.ConfigScoped(config.SystemScope)
	if err != nil {
		return Author{}
	}
	return Author{Name: settings.User.Name, Email: settings.User.Email}
}

func (r goGitRepository) trackedFiles() (names []string, err error) {
	index, err := r.git.Storer.Index()
	if err != nil {
		return nil, err
	}
	for _, entry := range index.Entries {
		names = append(names, entry.Name)
	}
	return names, nil
}
