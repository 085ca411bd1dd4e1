package statuscmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localhead"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/await"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/objectstore"
)

// StatusFlags are the command line of status.
type StatusFlags struct {
	State  cli.StateFlags
	Output string
	follow bool
	Fleet  string
	// Paths are the saved directories of the fleet.
	Paths  []string
	maxAge time.Duration
	Wait   time.Duration
	Commit string
	// history also reads each cluster's history.
	history bool
	// ProtectedBranch is set if the user has saved that the branch refuses pushes.
	ProtectedBranch bool
	// grace is that of the reader.
	grace time.Duration
	// Head, if set, describes the checkout, so that the clusters are compared with it.
	Head func(dir string, checkout *access.Checkout) localhead.Options
	// observer, if set, is asked about the clusters that have no agent.
	observer func(objectstore.Store, *cli.StateFlags, CheckoutOpener, *scrub.Scrubber) stateObserver
}

func StatusCommand(a *cli.App) *cobra.Command {
	f := &StatusFlags{}
	f.observer = func(store objectstore.Store, state *cli.StateFlags, open CheckoutOpener, scrubber *scrub.Scrubber) stateObserver {
		return Observer(a, store, state, open, scrubber)
	}
	cmd := &cobra.Command{
		Use:   "status --state URL [CLUSTER...]",
		Short: "Show the status of clusters, machines and backups",
		Long: `Reads the status from the state. With --age-identity and a checkout, it also verifies the state's
integrity. Several clusters get one row each, and details only if they need attention.

Exits 1 if a cluster has a fault, 3 if work is under way or waits, and otherwise 0.

If no agent is running, this command observes the machines, which needs --age-identity and a checkout:
the current one, or else the saved one. If it cannot, health is Unknown: at once after 'ichor apply',
a minute after an agent has stopped, and after 'ichor agent --once' only if --max-age is set. That is
a fault, and so is an agent that has been down for a minute.

If the state's bucket does not respond, it observes the machines that HEAD of the checkout declares,
reports everything else as unknown, and exits 2.

With --commit, only that commit counts as work. Its failure is a fault, and other faults still count.
If it rolls out together with a later commit, the outcome of that one counts.

--wait ends early if the commit fails, needs a person, or cannot start before the time is up.`,
		Example: "  ichor status --state s3://ichor/prod\n  ichor status --wait 30m --commit HEAD\n  ichor status --state s3://ichor/prod prod --follow",
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Paths = a.Paths
			if f.maxAge < 0 {
				return failure.New(fmt.Errorf("--max-age %s is negative", f.maxAge), "use a duration such as 5m")
			}
			if f.Wait < 0 || f.Wait > 0 && f.follow {
				return failure.New(errors.New("--wait requires a positive duration and cannot be used with --follow"), "use --wait 15m")
			}
			if f.Commit != "" && f.follow {
				return failure.New(errors.New("--commit cannot be used with --follow"), "use --commit with --wait 15m")
			}
			f.Head = HeadDescriber(a)
			f.ProtectedBranch = a.BranchIsProtected
			if f.Wait > 0 {
				f.grace = status.DefaultMaxAge
			}
			if f.Wait > 0 || f.Commit != "" {
				return WaitForStatus(cmd.Context(), a, f, args)
			}
			if f.follow {
				return followStatus(cmd.Context(), a, f, args)
			}
			return showStatus(cmd.Context(), a, f, args)
		},
	}
	f.State.Add(cmd)
	flags := cmd.Flags()
	cli.AddOutput(flags, &f.Output, "table", "json", "yaml")
	flags.BoolVarP(&f.follow, "follow", "f", false, "print the status again whenever it changes")
	flags.DurationVar(&f.Wait, "wait", 0, "wait up to this long until all is well at the head of the branch")
	flags.StringVar(&f.Commit, "commit", "", "report the outcome of this commit: a revision of the checkout, such as HEAD, or a full hash")
	flags.DurationVar(&f.maxAge, "max-age", 0, "report Unknown if the status is older than this (default 1m; no limit after 'agent --once')")
	flags.StringVar(&f.Fleet, "fleet", ".", "checkout of the fleet repository")
	return cmd
}

func showStatus(ctx context.Context, a *cli.App, f *StatusFlags, clusters []string) error {
	source := f.source(clusters)
	defer source.close()
	current, err := readOrObserve(ctx, a, source)
	if err != nil {
		return err
	}
	if err := PrintStatus(a, f.Output, current); err != nil {
		return err
	}
	if slices.ContainsFunc(current.Clusters, lacksState) {
		return failure.New(errors.New("the status is incomplete, because the state cannot be read"), "")
	}
	retired := xslices.Find(current.Clusters, func(c status.ClusterStatus) bool { return c.Reason == "NoCluster" })
	if retired != nil && len(clusters) > 0 {
		return failure.Refuse(fmt.Errorf("cluster %s is no longer in Git", retired.Name), "")
	}
	return cli.ExitFor(current.Verdict())
}

// followStatus prints the status whenever it differs from what was printed last.
func followStatus(ctx context.Context, a *cli.App, f *StatusFlags, clusters []string) error {
	ticker := a.Clock.NewTicker(2 * time.Second)
	defer ticker.Stop()
	source := f.source(clusters)
	defer source.close()
	last, failed := "", ""
	for {
		status, err := readOrObserve(ctx, a, source)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && err.Error() != failed:
			failed = err.Error()
			fmt.Fprintf(a.Err, "ichor: %s\n", a.Clean(failed))
		case err == nil:
			text := await.Content(status)
			if text != last {
				if last != "" && f.Output == "table" {
					fmt.Fprintln(a.Out)
				}
				if err := PrintStatus(a, f.Output, status); err != nil {
					return err
				}
			}
			last, failed = text, ""
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C():
		}
	}
}

func PrintStatus(a *cli.App, output string, status *status.Status) error {
	if output == "json" || output == "yaml" {
		return a.Encode(output, status)
	}
	if len(status.Clusters) == 1 {
		PrintCluster(a, status.Clusters[0])
	} else {
		printFleet(a, status.Clusters)
	}
	return nil
}
