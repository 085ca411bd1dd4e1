package main

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/boundedfile"
	"ichor.maesh.dev/internal/file/fileurl"
	"ichor.maesh.dev/internal/file/wholefile"
	"ichor.maesh.dev/statefile"
)

// watchedCheckout returns the checkout that a repository URL names, or nil for a server or a bare repository.
func watchedCheckout(url string) *gitsource.Checkout {
	dir := cmp.Or(fileurl.Native.Parse(url), url)
	if _, err := os.Stat(filepath.Join(dir, ".git")); err != nil || url == "" {
		return nil
	}
	checkout, _ := gitsource.OpenCheckout(dir) // The source reports a broken one.
	return checkout
}

// unfollowedRemote returns a warning and its remedy if an agent watches a checkout that has a remote.
func unfollowedRemote(checkout *gitsource.Checkout) (problem, fix string) {
	if checkout == nil {
		return "", ""
	}
	if _, err := checkout.RemoteURL(""); err != nil {
		return "", ""
	}
	return "the agent watches the checkout " + checkout.Dir + ", so it misses what others push to its remote",
		"run 'ichor config set agent.repo URL' with the remote's URL, and restart the agent"
}

// pinBranch keeps an agent that watches a checkout on one branch. A checkout's default branch is
// whichever one its user has switched to.
func (a *app) pinBranch(ctx context.Context, f *agentFlags, store statefile.Store, log *slog.Logger) error {
	checkout := watchedCheckout(f.git.URL)
	if problem, fix := unfollowedRemote(checkout); problem != "" {
		log.Warn(problem + "; " + fix)
	}
	if checkout == nil {
		return nil
	}
	file := filepath.Join(f.git.Cache, "branch")
	pinned, _ := boundedfile.Read(file) // Without one, the branch is chosen now.
	if branch, dir, _ := strings.Cut(string(pinned), "\n"); f.git.Branch == "" && dir == checkout.Dir {
		f.git.Branch = branch
	}
	if f.git.Branch == "" {
		if f.git.Branch = a.firstBranch(ctx, checkout, store); f.git.Branch == "" {
			return nil // A detached HEAD, as in a CI job, has no branch to stay on.
		}
	}
	if err := cmp.Or(os.MkdirAll(f.git.Cache, 0o700), wholefile.Write(file, []byte(f.git.Branch+"\n"+checkout.Dir))); err != nil {
		return cannot(fmt.Errorf("cannot record the watched branch: %w", err), "set --cache to a writable directory")
	}
	log.Info("watching one branch of the checkout; set --branch to select another", "branch", f.git.Branch)
	return nil
}

// firstBranch returns the branch that the previous agent watched, or main for the settings that an
// earlier 'ichor init' saved, or else the current one.
func (a *app) firstBranch(ctx context.Context, checkout *gitsource.Checkout, store statefile.Store) string {
	var candidates []string
	if beat, err := access.ReadHeartbeat(ctx, store, ""); err == nil && beat.Branch != nil && beat.Runner != statefile.RunnerApply {
		candidates = append(candidates, beat.Branch.Name)
	}
	if slices.Contains(a.configured, "repo") {
		candidates = append(candidates, "main", "master")
	}
	for _, name := range candidates {
		if _, err := checkout.Revision("refs/heads/" + name); err == nil && name != "" {
			return name
		}
	}
	return worktree.Tree{Dir: checkout.Dir}.Branch(ctx)
}
