// Package watched finds the local checkout that an agent watches, and keeps the agent on one of its
// branches.
package watched

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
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

// UnfollowedRemote returns a warning and its remedy if an agent watches a checkout that has a remote.
func UnfollowedRemote(checkout *gitsource.Checkout) (problem, fix string) {
	if checkout == nil {
		return "", ""
	}
	if _, err := checkout.RemoteURL(""); err != nil {
		return "", ""
	}
	return "the agent watches the checkout " + checkout.Dir + ", so it misses what others push to its remote",
		"run 'ichor config set agent.repo URL' with the remote's URL, and restart the agent"
}

// PinBranch keeps an agent that watches a checkout on one branch. A checkout's default branch is
// whichever one its user has switched to. It sets git.Branch if that is empty. repoIsSaved means that
// git.URL is from the config file.
func PinBranch(ctx context.Context, git *gitsource.Config, repoIsSaved bool, store objectstore.Store, log *slog.Logger) error {
	checkout := Checkout(git.URL)
	if problem, fix := UnfollowedRemote(checkout); problem != "" {
		log.Warn(problem + "; " + fix)
	}
	if checkout == nil {
		return nil
	}
	file := filepath.Join(git.Cache, "branch")
	pinned, _ := boundedfile.Read(file) // Without one, the branch is chosen now.
	if branch, dir, _ := strings.Cut(string(pinned), "\n"); git.Branch == "" && dir == checkout.Dir {
		git.Branch = branch
	}
	if git.Branch == "" {
		branch, err := firstBranch(ctx, checkout, repoIsSaved, store)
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

// firstBranch returns the branch that the previous agent watched, or main for saved settings that
// name no branch, or else the current one.
func firstBranch(ctx context.Context, checkout *gitsource.Checkout, repoIsSaved bool, store objectstore.Store) (string, error) {
	var candidates []string
	beat, err := access.ReadHeartbeat(ctx, store, "")
	if errors.Is(err, objectstore.ErrUnavailable) { // A guess would stay pinned after the outage.
		return "", fmt.Errorf("cannot read which branch was watched: %w", err)
	}
	if err == nil && beat.Branch != nil && beat.Runner != statefile.RunnerApply {
		candidates = append(candidates, beat.Branch.Name)
	}
	if repoIsSaved {
		candidates = append(candidates, "main", "master")
	}
	for _, name := range candidates {
		if _, err := checkout.Revision("refs/heads/" + name); err == nil && name != "" {
			return name, nil
		}
	}
	return worktree.Tree{Dir: checkout.Dir}.Branch(ctx), nil
}

// SavedCheckout returns the directory of the checkout that the config file names, or "".
func SavedCheckout(config *userconfig.File) string {
	if dir := cmp.Or(config.Get("checkout")...); dir != "" {
		return dir
	}
	if checkout := Checkout(cmp.Or(config.Get("agent.repo")...)); checkout != nil {
		return checkout.Dir
	}
	return ""
}

// AgentWatches reports whether the user's saved settings point the agent at the checkout around dir.
func AgentWatches(getenv func(string) string, dir string) bool {
	config, err := userconfig.Load(getenv)
	if err != nil {
		return false
	}
	checkout := Checkout(cmp.Or(config.Get("agent.repo")...))
	abs, err := filepath.Abs(dir)
	return checkout != nil && err == nil && localpath.Within(checkout.Dir, abs)
}
