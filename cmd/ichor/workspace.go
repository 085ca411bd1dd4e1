package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
)

// workspaceFlags locate the fleet repository.
type workspaceFlags struct{ submit.WorkspaceOptions }

func (f *workspaceFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&f.Repo, "repo", "C", ".", "checkout or URL of the fleet repository; --fleet also selects a checkout")
	flags.StringVar(&f.Remote, "remote", "", "Git remote (default: the branch's remote, or origin)")
	flags.StringVar(&f.Watched, "watched", "", "branch that the agent watches (default: the server's default branch)")
	flags.BoolVar(&f.Offline, "offline", false, "read the checkout without contacting the Git server")
	flags.StringSliceVar(&f.Paths, "path", nil, "repository directory that contains the fleet (may be repeated; default: all)")
	addGitCredentials(flags, &f.Git)
}

// aliasFleetFlag makes --fleet select the checkout in the commands that call it -C or --repo.
func aliasFleetFlag(cmd *cobra.Command) {
	if flags := cmd.Flags(); flags.ShorthandLookup("C") != nil && flags.Lookup("fleet") == nil {
		flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
			if name == "fleet" {
				return "repo"
			}
			return pflag.NormalizedName(name)
		})
	}
	for _, child := range cmd.Commands() {
		aliasFleetFlag(child)
	}
}

// openWorkspace reads the fleet and prints any warnings.
func (a *app) openWorkspace(ctx context.Context, f *workspaceFlags, push bool) (*submit.Workspace, error) {
	options := f.WorkspaceOptions
	options.Push, options.GitPrompts, options.Clock = push, a.interactive, a.clock
	options.Author = gitsource.Author{Name: a.getenv("GIT_AUTHOR_NAME"), Email: a.getenv("GIT_AUTHOR_EMAIL")}
	workspace, err := submit.OpenWorkspace(ctx, options)
	if err != nil {
		return nil, err
	}
	for _, warning := range workspace.Warnings {
		fmt.Fprintln(a.err, a.clean(warning))
	}
	if f.Cluster != "" {
		return workspace, nil // The fleet lacks the other clusters, and the command contacts no machine.
	}
	if err := access.CheckProxy(ctx, workspace.Fleet); err != nil {
		workspace.Close()
		return nil, err
	}
	return workspace, nil
}
