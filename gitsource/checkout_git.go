package gitsource

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"ichor.maesh.dev/internal/file/boundedfile"
)

// gitRepository reads a checkout with the user's git.
type gitRepository struct {
	git gitCommand
	// names resolves revisions, so that a command that polls starts no process. It never fetches.
	names *catFile
}

func openWithGit(folder string) (*Checkout, error) {
	r := gitRepository{git: gitCommand{dir: folder, offline: true}}
	top, err := r.run("rev-parse", "--show-toplevel")
	if err != nil {
		return nil, err
	}
	if r.git.dir, err = spelledLike(folder, filepath.FromSlash(top)); err != nil {
		return nil, err
	}
	r.names = newCatFile(r.git)
	return newCheckout(r.git.dir, r, &store{git: newCatFile(r.git)}), nil
}

// spelledLike returns top as an ancestor of folder if it is one. Git resolves symbolic links, and
// callers compare paths.
func spelledLike(folder, top string) (string, error) {
	want, err := os.Stat(top)
	if err != nil {
		return "", err
	}
	for ; folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if info, err := os.Stat(folder); err == nil && os.SameFile(info, want) {
			return folder, nil
		}
	}
	return top, nil
}

func (r gitRepository) run(arguments ...string) (string, error) {
	return r.git.run(context.Background(), nil, arguments...)
}

func (r gitRepository) resolve(name string) (plumbing.Hash, error) {
	return r.names.resolve(name)
}

func (r gitRepository) mergeBase(a, b string) (plumbing.Hash, error) {
	out, err := r.run("merge-base", "--", a, b)
	if errors.Is(err, errNoMatch) {
		err = errUnrelated
	}
	return plumbing.NewHash(out), err
}

func (r gitRepository) shallowCommits() (commits []plumbing.Hash) {
	name, err := r.run("rev-parse", "--git-path", "shallow")
	if err != nil {
		return nil
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(r.git.dir, name)
	}
	data, _ := boundedfile.Read(name) // A full clone has no such file.
	for hash := range strings.FieldsSeq(string(data)) {
		commits = append(commits, plumbing.NewHash(hash))
	}
	return commits
}

func (r gitRepository) upstream() string {
	branch, err := r.run("symbolic-ref", "--quiet", "--short", "HEAD")
	if err != nil {
		return ""
	}
	remote, _ := r.run("config", "--get", "branch."+branch+".remote")
	return remote
}

func (r gitRepository) remoteURL(name string) string {
	urls, _ := r.run("config", "--get-all", "remote."+name+".url")
	first, _, _ := strings.Cut(urls, "\n")
	return first
}

func (r gitRepository) author(ctx context.Context) Author {
	return authorByGit(ctx, "-C", r.git.dir, "config")
}

func (r gitRepository) trackedFiles() ([]string, error) {
	out, err := r.run("ls-files", "-z")
	return strings.Split(strings.TrimSuffix(out, "\x00"), "\x00"), err
}
