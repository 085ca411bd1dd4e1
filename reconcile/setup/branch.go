package setup

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/git/gitexec"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/limit/boundedexec"
)

// Checkout returns the checkout that a repository URL names, or nil for a server or a bare repository.
func Checkout(url string) *gitsource.Checkout {
	dir := cmp.Or(fileurl.Native.Parse(url), url)
	if _, err := os.Stat(filepath.Join(dir, ".git")); err != nil || url == "" {
		return nil
	}
	checkout, _ := gitsource.OpenCheckout(dir) // The source reports a broken one.
	return checkout
}

// PinBranch keeps an agent that watches a checkout on one branch. A checkout's default branch is
// whichever one its user has switched to. If git.Branch is empty, PinBranch sets it to the branch that
// the cache records, or else to the result of first.
func PinBranch(git *gitsource.Config, log *slog.Logger, first func(*gitsource.Checkout) (string, error)) error {
	checkout := Checkout(git.URL)
	if checkout == nil {
		return nil
	}
	file := filepath.Join(git.Cache, "branch")
	pinned, _ := boundedfile.Read(file) // Without one, the branch is chosen now.
	if branch, dir, _ := strings.Cut(string(pinned), "\n"); git.Branch == "" && dir == checkout.Dir {
		git.Branch = branch
	}
	if git.Branch == "" {
		branch, err := first(checkout)
		if err != nil {
			return err
		}
		if branch == "" {
			return nil // A detached HEAD, as in a CI job, has no branch to stay on.
		}
		git.Branch = branch
	}
	if pin := git.Branch + "\n" + checkout.Dir; pin != string(pinned) { // A restart must not need free space.
		if err := cmp.Or(os.MkdirAll(git.Cache, 0o700), wholefile.Write(file, []byte(pin))); err != nil {
			return failure.New(fmt.Errorf("cannot record the watched branch: %w", err), "set --cache to a writable directory")
		}
	}
	log.Info("watching one branch of the checkout; set --branch to select another", "branch", git.Branch)
	return nil
}

// currentBranch returns the branch that is checked out, or "" if HEAD is detached.
func currentBranch(ctx context.Context, checkout *gitsource.Checkout) (string, error) {
	out, err := boundedexec.Output(gitexec.Command(ctx, gitexec.Options{Role: gitexec.User, Dir: checkout.Dir}, "branch", "--show-current"))
	if err != nil {
		return "", failure.New(fmt.Errorf("cannot read the current branch of %s: %w", checkout.Dir, err), "name the branch to watch")
	}
	return strings.TrimSpace(string(out)), nil
}
