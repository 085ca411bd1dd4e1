// Package worktree changes a user's checkout by running git, so that their identity, signing and
// credential settings apply.
package worktree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"ichor.maesh.dev/internal/git/gitexec"
	"ichor.maesh.dev/internal/limit/boundedexec"
)

// Tree is a directory in a checkout.
type Tree struct {
	Dir string
	// Prompts lets git ask for credentials.
	Prompts bool
}

// Init creates a repository with the branch main.
func (t Tree) Init(ctx context.Context) error {
	_, err := t.git(ctx, "init", "--initial-branch=main")
	return err
}

// CanCommit checks that the directory is in a checkout and that git knows the author.
func (t Tree) CanCommit(ctx context.Context) error {
	if _, err := t.git(ctx, "rev-parse", "--show-toplevel"); err != nil {
		return err
	}
	return t.HasAuthor(ctx)
}

// HasAuthor checks that git knows the author. The directory need not be in a checkout.
func (t Tree) HasAuthor(ctx context.Context) error {
	if _, err := t.git(ctx, "var", "GIT_AUTHOR_IDENT"); err != nil {
		return errors.New("user.name and user.email are not set in the Git configuration")
	}
	return nil
}

// Commit commits the files, and the deletions that [Tree.Remove] has staged. Other staged changes stay staged.
func (t Tree) Commit(ctx context.Context, message string, files []string, removed ...string) error {
	if err := t.onFiles(ctx, files, "add"); err != nil {
		return err
	}
	return t.onFiles(ctx, slices.Concat(files, removed), "commit", "--only", "--message", message)
}

// Remove deletes committed files, and stages that. It deletes none if one differs from HEAD.
func (t Tree) Remove(ctx context.Context, files []string) error {
	return t.onFiles(ctx, files, "rm", "--quiet")
}

// Restore undoes [Tree.Remove].
func (t Tree) Restore(ctx context.Context, files []string) error {
	return t.onFiles(ctx, files, "restore", "--source=HEAD", "--staged", "--worktree")
}

// onFiles passes the files in a file, because a command line is too short for thousands, and
// standard input may be needed for a passphrase.
func (t Tree) onFiles(ctx context.Context, files []string, args ...string) error {
	list, err := os.CreateTemp("", "ichor-files-")
	if err != nil {
		return err
	}
	defer os.Remove(list.Name())
	_, err = list.WriteString(strings.Join(files, "\x00"))
	if err := errors.Join(err, list.Close()); err != nil {
		return err
	}
	_, err = t.git(ctx, append(args, "--pathspec-file-nul", "--pathspec-from-file="+list.Name())...)
	return err
}

// Committed reports whether HEAD has a file, given by its path from the top of the checkout.
func (t Tree) Committed(ctx context.Context, file string) bool {
	_, err := t.git(ctx, "cat-file", "-e", "HEAD:"+file)
	return err == nil
}

// DiscardNew deletes and unstages files that are not committed.
func (t Tree) DiscardNew(ctx context.Context, files []string) error {
	for _, file := range files {
		if err := os.Remove(filepath.Join(t.Dir, filepath.FromSlash(file))); err != nil {
			return err
		}
	}
	_, err := t.git(ctx, append([]string{"rm", "--cached", "--force", "--ignore-unmatch", "--"}, files...)...)
	return err
}

// Touched returns the files that any commit after from, up to to, changes. It fails unless from is an ancestor.
func (t Tree) Touched(ctx context.Context, from, to string) ([]string, error) {
	if _, err := t.git(ctx, "merge-base", "--is-ancestor", from, to); err != nil {
		return nil, err
	}
	names, err := t.git(ctx, "log", "-m", "-z", "--format=", "--name-only", "--no-renames", "--no-show-signature", from+".."+to, "--")
	return strings.FieldsFunc(names, func(r rune) bool { return r == 0 }), err
}

// Uncommitted returns the tracked files that differ from HEAD, and the untracked YAML files.
func (t Tree) Uncommitted(ctx context.Context) (files []string, err error) {
	status, err := t.git(ctx, "--no-optional-locks", "status", "--porcelain", "--untracked-files=all")
	for line := range strings.Lines(status) {
		state, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if file = strings.Trim(file, ` "`); state != "??" || strings.HasSuffix(file, ".yaml") || strings.HasSuffix(file, ".yml") {
			files = append(files, file)
		}
	}
	return files, err
}

// IsLocal reports whether the directory is in a checkout that has no remote.
func (t Tree) IsLocal(ctx context.Context) bool {
	remotes, err := t.git(ctx, "remote")
	return err == nil && remotes == ""
}

// Branch returns the branch that is checked out, or "" if there is none.
func (t Tree) Branch(ctx context.Context) string {
	branch, _ := t.git(ctx, "symbolic-ref", "--quiet", "--short", "HEAD")
	return branch
}

// Unpushed reports whether the checkout has a commit that none of its remote branches contains.
func (t Tree) Unpushed(ctx context.Context, commit string) bool {
	branches, err := t.git(ctx, "for-each-ref", "--count=1", "--contains="+commit, "refs/remotes")
	return err == nil && branches == ""
}

// CountUnpushed returns how many first parents of HEAD no remote branch contains. It returns zero
// if there is no commit.
func (t Tree) CountUnpushed(ctx context.Context) int {
	count, _ := t.git(ctx, "rev-list", "--count", "--first-parent", "HEAD", "--not", "--remotes")
	n, _ := strconv.Atoi(count)
	return n
}

// Push pushes the current branch to the branch of the same name, which it returns.
func (t Tree) Push(ctx context.Context) (string, error) {
	branch, err := t.git(ctx, "symbolic-ref", "--short", "HEAD")
	if err != nil {
		return "", err
	}
	remote, err := t.git(ctx, "config", "--default=origin", "--get", "branch."+branch+".remote")
	if err != nil {
		return "", err
	}
	_, err = t.git(ctx, "push", "--set-upstream", "--", remote, "HEAD:refs/heads/"+branch)
	return branch, err
}

// FastForward advances a checkout of branch from the commit's parent to the commit, without running
// hooks. Git keeps uncommitted edits, and refuses if they overlap the commit. In that case, and for any
// other checkout, FastForward changes nothing and returns false.
func (t Tree) FastForward(ctx context.Context, branch, commit string) bool {
	prints := func(want string, args ...string) bool {
		got, err := t.git(ctx, args...)
		return err == nil && got == want
	}
	head, _ := t.git(ctx, "rev-parse", "HEAD")
	return prints("refs/heads/"+branch, "symbolic-ref", "HEAD") &&
		prints(head, "rev-parse", commit+"^") &&
		prints("", "-c", "core.hooksPath="+os.DevNull, "-c", "maintenance.auto=false", "-c", "merge.autoStash=false",
			"merge", "--quiet", "--ff-only", "--no-overwrite-ignore", commit)
}

var userinfo = regexp.MustCompile(`://[^/\s]*@`)

func (t Tree) git(ctx context.Context, args ...string) (string, error) {
	cmd := gitexec.Command(ctx, gitexec.Options{Role: gitexec.User, Dir: t.Dir, Prompts: t.Prompts}, args...)
	out, err := boundedexec.Output(cmd)
	if err != nil {
		message := strings.Join(strings.Fields(cmp.Or(boundedexec.Message(err), err.Error())), " ")
		return "", fmt.Errorf("git %s: %s", args[0], userinfo.ReplaceAllString(message, "://"))
	}
	return strings.TrimSpace(string(out)), nil
}
