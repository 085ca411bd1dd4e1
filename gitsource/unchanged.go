package gitsource

import (
	"context"
	"fmt"
	"io/fs"

	"github.com/go-git/go-git/v5/plumbing"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/printable"
)

// UnchangedSince returns the oldest commit in the first-parent history of revision since which the
// named file has not changed. It fails if a shallow history ends before that commit is found.
func (c *Checkout) UnchangedSince(ctx context.Context, revision *Revision, name string) (*Revision, error) {
	failed := func(err error) error {
		return fmt.Errorf("find the commit that introduced %s: %w", printable.Text(name), err)
	}
	wanted, err := contentHash(revision, name)
	if err != nil {
		return nil, failed(err)
	}
	for at := revision; ; {
		if err := ctx.Err(); err != nil {
			return nil, failed(err)
		}
		commit, err := c.store.commit(plumbing.NewHash(at.Commit))
		if err != nil {
			return nil, failed(err)
		}
		if len(commit.parents) == 0 {
			return at, nil
		}
		older, err := c.store.commit(commit.parents[0])
		if err != nil {
			if c.Shallow() {
				err = fmt.Errorf("the checkout is shallow, and its history ends at %.12s", at.Commit)
			}
			return nil, failed(err)
		}
		parent := c.revision(older)
		if found, err := contentHash(parent, name); err != nil || found != wanted {
			return at, nil
		}
		at = parent
	}
}

// contentHash names the content of a file of a revision.
func contentHash(revision *Revision, name string) (string, error) {
	info, err := fs.Stat(revision.Tree, name)
	if err != nil {
		return "", err
	}
	hash, _ := info.Sys().(string)
	return hash, nil
}

// Changed returns the regular files whose content differs between two revisions. It reads no file.
func (c *Checkout) Changed(a, b *Revision) ([]string, error) {
	comparing := &comparison{ctx: context.Background(), history: newHistory(c.store)}
	err := comparing.compare("", plumbing.NewHash(a.TreeHash), plumbing.NewHash(b.TreeHash), 0)
	return xslices.Map(comparing.list, func(found change) string { return found.path }), err
}
