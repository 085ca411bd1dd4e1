package agentcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/locate"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/watched"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
)

// forgetOtherAgent resets the saved agent settings if their repository is not that of this checkout.
func forgetOtherAgent(a *cli.App, cmd *cobra.Command, repo string) error {
	config := a.SavedConfig()
	if config == nil || !slices.Contains(a.Configured, "repo") || a.Fleet.Source == locate.Nowhere {
		return nil
	}
	checkout, err := gitsource.OpenCheckout(a.Fleet.Dir)
	if err != nil {
		return nil //nolint:nilerr // Without a checkout, the saved repository is the only one.
	}
	saved := watched.SavedCheckout(config)
	if saved != "" && localpath.Within(checkout.Dir, saved) || watched.IsCheckoutOf(checkout, repo) {
		return nil
	}
	fmt.Fprintf(a.Err, "Ignoring the agent's settings in %s: they are for a different repository.\n", a.Clean(config.Path))
	for key, flag := range cli.SavedFlags(cmd) {
		if !strings.HasPrefix(key, userconfig.AgentPrefix) || !slices.Contains(a.Configured, flag.Name) {
			continue
		}
		defaults := []string{flag.DefValue}
		if _, isList := flag.Value.(pflag.SliceValue); isList {
			defaults = nil
		}
		if err := cli.SetFlag(flag, defaults); err != nil {
			return err
		}
	}
	return nil
}

// ownRepository reads the fleet as the user's commands do: from the checkout's remote, with the user's Git settings.
type ownRepository struct {
	dir, branch string
	prompts     bool
	remote      *gitsource.Remote
}

func (r *ownRepository) revision(ctx context.Context) (*gitsource.Revision, error) {
	checkout, err := gitsource.OpenCheckout(r.dir)
	if err != nil || r.dir == "" {
		return nil, failure.New(errors.New("this directory is no checkout of a fleet, and no repository is set"),
			"run this in the fleet's checkout, or pass the agent's --repo")
	}
	if _, err := checkout.RemoteURL(""); err != nil {
		return checkout.Revision("HEAD")
	}
	const fix = "make 'git fetch' work in the checkout"
	r.remote, err = checkout.Remote(ctx, gitsource.RemoteOptions{Prompts: r.prompts, ReadOnly: true})
	if err == nil && r.branch == "" {
		r.branch, err = r.remote.DefaultBranch(ctx)
	}
	if err != nil {
		return nil, failure.New(err, fix)
	}
	tip, err := r.remote.Tip(ctx, r.branch)
	if err != nil {
		return nil, failure.New(err, fix)
	}
	if tip == nil {
		return nil, failure.New(fmt.Errorf("%s has no branch %s", r.remote.Shown(), r.branch), "push the branch, or pass --branch")
	}
	return tip, nil
}

func (r *ownRepository) close() {
	if r.remote != nil {
		_ = r.remote.Close()
	}
}
