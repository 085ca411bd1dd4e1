package secretscmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/bundles"
	"ichor.maesh.dev/talos/secretbundle"
)

type rotateFlags struct {
	fleet, cluster, recipients string
	finish                     bool
	state                      cli.StateFlags
}

func secretsRotateCommand(a *cli.App) *cobra.Command {
	f := &rotateFlags{}
	cmd := &cobra.Command{
		Use:   "rotate [talos|kubernetes|etcd]",
		Short: "Prepare or finish the rotation of a CA",
		Long: `Writes secrets.next.age beside the cluster's bundle: a copy with a new Talos, Kubernetes or etcd CA
of the same key type. Merging it changes no machine; 'ichor cluster rotate-ca' does that. The etcd CA
needs Talos 1.15 and contract v1.15, or later.

After that operation, --finish moves the next bundle over the current one. With --state it first
checks that the rotation has completed. The agent refuses the commit until then.`,
		Example: `  ichor secrets rotate talos --cluster prod        # then commit and merge
  ichor cluster rotate-ca prod --follow
  ichor secrets rotate --finish --cluster prod     # then commit and merge`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: []string{string(secretbundle.AuthorityTalos), string(secretbundle.AuthorityKubernetes), string(secretbundle.AuthorityEtcd)},
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.finish == (len(args) == 1) {
				return failure.New(errors.New("specify either a CA or --finish"), "use 'ichor secrets rotate' with talos, kubernetes, etcd or --finish")
			}
			identities, err := f.state.Load()
			if err != nil {
				return failure.New(err, "")
			}
			files, err := bundles.OpenFiles(f.fleet, change.Roots(f.fleet, a.Paths), f.cluster, identities)
			if err != nil {
				return err
			}
			if f.finish {
				return finishRotation(cmd.Context(), a, f, files)
			}
			return prepareRotation(a, f, files, secretbundle.Authority(args[0]))
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cluster, "cluster", "", "name of the cluster, if the fleet has several")
	flags.StringVar(&f.recipients, "recipients", "", "file with one recipient per line (default: the nearest recipients.txt in the checkout)")
	flags.BoolVar(&f.finish, "finish", false, "replace the bundle with the next one, after the rotation")
	f.state.Add(cmd)
	return cmd
}

func prepareRotation(a *cli.App, f *rotateFlags, files *bundles.Files, authority secretbundle.Authority) error {
	next, err := files.GenerateNext(authority, a.Clock.Now())
	if err != nil {
		return err
	}
	text, err := next.Marshal()
	if err != nil {
		return failure.New(err, "")
	}
	if _, err := (&secretsFlags{out: files.Next, recipients: f.recipients}).write(text); err != nil {
		return err
	}
	cli.PrintCommand(a.Out, "Wrote %s with a new %s CA (%.12s).\nCommit and merge it, which changes no machine. Then run:\n  ichor cluster rotate-ca %s --follow",
		a.Clean(files.Next), authority.Title(), next.CAs()[authority.Key()], files.Cluster)
	return nil
}

func finishRotation(ctx context.Context, a *cli.App, f *rotateFlags, files *bundles.Files) error {
	state, err := rotationState(ctx, f, files)
	if err != nil {
		return err
	}
	if err := files.Finish(state); err != nil {
		return err
	}
	fmt.Fprintf(a.Out, "Moved %s over %s.\nCommit and merge the change, and replace any offline copy of the bundle.\n", a.Clean(filepath.Base(files.Next)), a.Clean(files.Current))
	if state == nil {
		fmt.Fprintln(a.Err, "warning: without --state the rotation was not checked; the agent refuses the commit until it has completed")
	}
	return nil
}

// rotationState returns nil without --state.
func rotationState(ctx context.Context, f *rotateFlags, files *bundles.Files) (*clusterstate.State, error) {
	if f.state.URL == "" {
		return nil, nil
	}
	scrubber := scrub.New()
	store, err := f.state.Open(ctx, scrubber)
	if err != nil {
		return nil, err
	}
	defer store.Close()
	sealer, err := setup.Sealer(files.Bundle)
	if err != nil {
		return nil, failure.New(err, "")
	}
	state, err := access.LoadState(ctx, store, files.Cluster, sealer)
	if err != nil {
		return nil, failure.New(scrubber.Error(err), "")
	}
	return state, nil
}
