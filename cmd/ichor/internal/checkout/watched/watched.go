// Package watched finds the local checkout that an agent watches, and keeps the agent on one of its
// branches.
package watched

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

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

// PinBranch is [setup.PinBranch] with the first branch that the user most likely means. repoIsSaved means
// that git.URL is from the config file.
func PinBranch(ctx context.Context, git *gitsource.Config, repoIsSaved bool, store objectstore.Store, log *slog.Logger) error {
	if problem, fix := UnfollowedRemote(setup.Checkout(git.URL)); problem != "" {
		log.Warn(problem + "; " + fix)
	}
	return setup.PinBranch(git, log, func(checkout *gitsource.Checkout) (string, error) {
		return firstBranch(ctx, checkout, repoIsSaved, store)
	})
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
	if checkout := setup.Checkout(cmp.Or(config.Get("agent.repo")...)); checkout != nil {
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
	checkout := setup.Checkout(cmp.Or(config.Get("agent.repo")...))
	abs, err := filepath.Abs(dir)
	return checkout != nil && err == nil && localpath.Within(checkout.Dir, abs)
}
