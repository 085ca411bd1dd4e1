package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/gitsource"
)

// WorkspaceFlags locate the fleet repository.
type WorkspaceFlags struct{ submit.WorkspaceOptions }

func (f *WorkspaceFlags) Add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&f.Repo, "repo", "C", ".", "checkout or URL of the fleet repository")
	flags.String("fleet", ".", "checkout of the fleet repository, instead of --repo; not read from the environment")
	flags.Lookup("fleet").Annotations = map[string][]string{noEnvironmentNote: {"true"}}
	flags.StringVar(&f.Remote, "remote", "", "Git remote (default: the branch's remote, or origin)")
	flags.StringVar(&f.Watched, "watched", "", "branch that the agent watches (default: the server's default branch)")
	flags.BoolVar(&f.Offline, "offline", false, "read the checkout without contacting the Git server")
	flags.StringSliceVar(&f.Paths, "path", nil, "repository directory that contains the fleet (may be repeated; default: all)")
	AddGitCredentials(flags, &f.Git)
}

// useFleetAsRepo passes a typed --fleet on to --repo, so that every command accepts a checkout in the same way.
func useFleetAsRepo(cmd *cobra.Command) error {
	flags, repo := cmd.Flags(), workspaceFlag(cmd)
	if repo == nil || repo.Changed || !flags.Changed("fleet") {
		return nil
	}
	return flags.Set(repo.Name, flags.Lookup("fleet").Value.String())
}

// OpenWorkspace reads the fleet and prints any warnings.
func (a *App) OpenWorkspace(ctx context.Context, f *WorkspaceFlags, push bool) (*submit.Workspace, error) {
	options := f.WorkspaceOptions
	options.Push, options.GitPrompts, options.Clock = push, a.Interactive, a.Clock
	options.Author = gitsource.Author{Name: a.Getenv("GIT_AUTHOR_NAME"), Email: a.Getenv("GIT_AUTHOR_EMAIL")}
	workspace, err := submit.OpenWorkspace(ctx, options)
	if err != nil {
		return nil, err
	}
	for _, warning := range workspace.Warnings {
		fmt.Fprintln(a.Err, a.Clean(warning))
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
