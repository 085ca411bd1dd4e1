package restorecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/disaster"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile/objectstore"
)

func recoverCluster(a *cli.App, cmd *cobra.Command, f *restoreFlags) error {
	ctx := cmd.Context()
	if err := f.complete(a, cmd); err != nil {
		return err
	}
	r, err := disaster.Open(ctx, f.Source, f.options)
	if err != nil {
		return err
	}
	defer r.Close()
	ctx = nodeproxy.Select(ctx, r.Name)
	proposal, err := r.Prepare(ctx)
	if err != nil {
		return err
	}
	defer proposal.Close()
	report := &recoveryReport{Recovery: r, source: f.Source, out: a.Out, verbose: a.Verbose}
	unaccepted := proposal.Loss.NeedsAcceptance() && f.localDataLoss == ""
	refusal := failure.Refuse(errors.New(proposal.Loss.Refusal()+"; nothing was changed"), "to accept this, add --local-data-loss accepted")
	if r.DryRun {
		if err := report.dryRun(proposal); err != nil || !unaccepted {
			return err
		}
		return refusal
	}
	switch proposal.Action {
	case disaster.Start:
		report.plan(a.Err, proposal)
	case disaster.Resume:
		report.resumption(a.Err, proposal)
	}
	if unaccepted && !a.Interactive {
		return refusal
	}
	if unaccepted {
		if err := operationcmd.AskLocalDataLoss(ctx, a, "nothing was changed"); err != nil {
			return err
		}
	}
	if proposal.Action != disaster.ReleaseLock {
		if f.state.URL == "" {
			fmt.Fprintln(a.Err, "WARNING: without --state the cluster cannot be locked; make sure that no agent is "+
				"running for it")
		} else if r.NewState {
			fmt.Fprintln(a.Err, "WARNING: the state is new, so its lock stops no agent; make sure that none is running for the cluster")
		}
		if err := a.ConfirmName(ctx, r.Name, f.confirm, "recover it"); err != nil {
			return err
		}
	}
	stop := func() {}
	if !a.Verbose {
		r.Progress, stop = a.ShowSteps(r.Name)
	}
	ended, err := r.Run(ctx, proposal)
	stop()
	if err != nil {
		return err
	}
	return report.result(proposal, ended)
}

// complete validates the flags, loads the source and sets the remaining options.
func (f *restoreFlags) complete(a *cli.App, cmd *cobra.Command) (err error) {
	o := &f.options
	if f.File != "" && cmd.Flags().Changed("snapshot") {
		return failure.New(errors.New("--file and --snapshot are mutually exclusive"), "use only one of them")
	}
	if f.localDataLoss != "" && f.localDataLoss != "accepted" {
		return failure.New(fmt.Errorf("invalid --local-data-loss %q", f.localDataLoss), "use --local-data-loss accepted, or omit the flag")
	}
	if o.FromSurvivor && (f.File != "" || cmd.Flags().Changed("snapshot")) {
		return failure.New(errors.New("--from-survivor cannot be combined with --file or --snapshot"), "use only one of them")
	}
	f.OptionalBackup = o.FromSurvivor
	if o.MinRevision < 0 || o.MinRevision > 0 && !o.BumpRevision {
		return failure.New(errors.New("--min-revision must be positive, and cannot be combined with --revision-bump=false"), "correct or omit the flag")
	}
	if err := f.Load(a, cmd); err != nil {
		return err
	}
	if o.UseFleet = f.BundleFile == "" || cmd.Flags().Changed("fleet"); o.UseFleet {
		if o.Trusted, err = cli.ParseNetworks(f.trusted); err != nil {
			return err
		}
	}
	if f.state.Identities = f.IdentityFiles; f.state.URL != "" {
		o.OpenState = func(ctx context.Context) (objectstore.Store, error) { return f.state.Open(ctx, f.Source.Scrubber) }
	}
	o.Clock, o.Timing = a.Clock, recovery.DefaultTiming().Scaled(f.timeScale)
	o.Progress = func(line string) { fmt.Fprintln(a.Err, a.Clock.Now().UTC().Format("15:04:05"), line) }
	o.RetryCommand, o.ResumeCommand = CommandLine(cmd), resumeCommand(cmd)
	o.SnapshotCommand = CommandLine(cmd, "from-survivor")
	o.SurvivorCommand = CommandLine(cmd, "snapshot", "file", "dry-run") + " --from-survivor"
	if o.StartOver {
		o.SnapshotCommand += " --start-over"
		o.SurvivorCommand += " --start-over"
	}
	return f.defaultDirs()
}

// resumeCommand omits the flags that the marker records, and the confirmation.
func resumeCommand(cmd *cobra.Command) string {
	return CommandLine(cmd, "confirm", "wipe", "local-data-loss", "snapshot", "from-survivor", "target")
}

func (f *restoreFlags) defaultDirs() error {
	if f.options.SpoolDir != "" && f.options.WorkDir != "" {
		return nil
	}
	cache, err := setup.CacheDir("")
	if err != nil {
		return failure.New(errors.New("cannot find a cache directory"), "set --spool DIR and --work DIR")
	}
	f.options.SpoolDir = cmp.Or(f.options.SpoolDir, filepath.Join(cache, "spool"))
	f.options.WorkDir = cmp.Or(f.options.WorkDir, filepath.Join(cache, "recovery", f.Source.Owner.ClusterID))
	return nil
}
