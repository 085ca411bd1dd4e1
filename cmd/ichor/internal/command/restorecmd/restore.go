package restorecmd

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/command/backupcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/disaster"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
)

// restoreFlags are the command line of restore.
type restoreFlags struct {
	cli.BackupFlags
	state cli.StateFlags

	options disaster.Options

	recover, live bool
	trusted       []string
	confirm       string
	localDataLoss string
	timeScale     float64
}

func RestoreCommand(a *cli.App) *cobra.Command {
	f := &restoreFlags{}
	var live *liveRestore
	cmd := &cobra.Command{
		Use:   "restore --live | --recover-cluster",
		Short: "Restore etcd from a snapshot",
		Long: `Both modes show a plan and ask you to type the cluster's name.

Use --live if the cluster or its agent is running. It signs and pushes an operation, and follows
it to the end. With --file, it first uploads the file, like 'ichor backup put'.

Use --recover-cluster if etcd is lost. It needs the secrets bundle, a snapshot and the control
planes, but no agent, Kubernetes API or state. A control plane with etcd data is refused unless
--wipe names it; that data is copied first. If interrupted, run the same command again to resume.`,
		Example: `  ichor restore --live --cluster prod --state s3://ichor/prod --age-identity key.txt
  ichor restore --live --cluster prod --snapshot etcd-20261129T100000Z.snapshot.age --age-identity key.txt --dry-run
  ichor restore --live --cluster prod --state s3://ichor/prod --age-identity key.txt \
    --file etcd.snapshot --taken-at 2026-11-29T10:00:00Z --target cp-2
  ichor restore --recover-cluster --fleet . --cluster prod --age-identity key.txt --state s3://ichor/prod
  ichor restore --recover-cluster --bundle secrets.yaml --cluster prod --file etcd-20261129T100000Z.snapshot.age \
    --control-plane cp-1=10.0.0.11 --control-plane cp-2=10.0.0.12 --control-plane cp-3=10.0.0.13`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case f.recover == f.live:
				return failure.New(errors.New("specify --live or --recover-cluster"),
					"use --live if etcd or an agent is working, or --recover-cluster if etcd is lost; see docs/restore.md")
			case f.live:
				return restoreLive(cmd.Context(), a, cmd, live)
			}
			if err := live.refuseLive(cmd); err != nil {
				return err
			}
			return f.withRetryHint(cmd, recoverCluster(a, cmd, f))
		},
	}
	f.Add(cmd)
	f.AddFile(cmd)
	f.state.AddPlace(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.live, "live", false, "have the agent restore a running cluster")
	flags.BoolVar(&f.recover, "recover-cluster", false, "recover a cluster whose etcd is lost")
	flags.StringVar(&f.options.Snapshot, "snapshot", "latest", "name from 'ichor backup list'; latest, which skips pre-restore snapshots; or pre-upgrade, with --live")
	flags.StringArrayVar(&f.options.ControlPlanes, "control-plane", nil,
		"control plane to use, as NAME or NAME=ADDRESS (may be repeated; default: all approved)")
	flags.StringVar(&f.options.Target, "target", "", operationcmd.TargetHelp)
	flags.BoolVar(&f.options.CustomEncryption, "custom-encryption", false, backupcmd.CustomEncryptionHelp)
	flags.StringArrayVar(&f.options.Without, "without", nil, "skip a control plane that is permanently off (may be repeated)")
	flags.StringArrayVar(&f.options.Wipe, "wipe", nil, "allow erasing this control plane's etcd data and local pod data (may be repeated)")
	flags.StringVar(&f.localDataLoss, "local-data-loss", "", "set to accepted to allow erasing local pod data on control planes")
	flags.StringSliceVar(&f.trusted, "trust-maintenance-network", nil,
		"CIDR in which new machines are configured without a fingerprint (may be repeated)")
	flags.BoolVar(&f.options.BumpRevision, "revision-bump", true, "raise the etcd revision so that running clients reload their data")
	flags.Int64Var(&f.options.MinRevision, "min-revision", 0, "start etcd above this revision, if no state or backup records it")
	flags.BoolVar(&f.options.AcceptOlder, "accept-older", false, "allow a snapshot from before a CA rotation, or over one Kubernetes minor version old")
	flags.BoolVar(&f.options.FromSurvivor, "from-survivor", false, "restore the newest etcd database among the --wipe machines instead of a snapshot")
	flags.BoolVar(&f.options.AcceptNoCopy, "accept-no-copy", false, operationcmd.AcceptNoCopyHelp)
	flags.BoolVar(&f.options.DryRun, "dry-run", false, "print the plan and change nothing; exit 1 if it is blocked")
	flags.BoolVar(&f.options.StartOver, "start-over", false, "abandon the recovery in progress and start a new one")
	flags.StringVar(&f.options.SpoolDir, "spool", "", "private directory with space for four times the snapshot (default: in the cache directory)")
	flags.StringVar(&f.options.WorkDir, "work", "", "directory for recovery progress, with --file or a read-only bucket (default: in the cache directory)")
	flags.StringVar(&f.confirm, "confirm", "", "name of the cluster, to confirm without a prompt")
	flags.Float64Var(&f.timeScale, "time-scale", 1, "speed-up factor, for simulated machines only")
	live = addLive(a, cmd)
	return cmd
}

// withRetryHint scrubs an error, and suggests the same command if it has no hint.
func (f *restoreFlags) withRetryHint(cmd *cobra.Command, err error) error {
	if f.Source != nil {
		err = f.Source.Scrub(err)
	}
	if failed, ok := errors.AsType[*failure.Error](err); ok && failed.Hint == "" {
		failed.Hint = "fix the error, then resume with: " + CommandLine(cmd)
	}
	return err
}

// CommandLine is the command as it was given, to be typed again, without some of its flags.
func CommandLine(cmd *cobra.Command, without ...string) string {
	parts := []string{"ichor restore", "--recover-cluster"}
	without = append(without, "recover-cluster", "start-over") // the first is there already, and the second would give up what goes on
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if slices.Contains(without, flag.Name) || slices.Contains(flag.Annotations[cli.GroupNote], LiveOnlyFlags) {
			return
		}
		for _, value := range cli.FlagValues(flag) {
			switch {
			case flag.Value.Type() == "bool" && value == "true":
				parts = append(parts, "--"+flag.Name)
			case flag.Value.Type() == "bool":
				parts = append(parts, "--"+flag.Name+"="+value)
			default:
				parts = append(parts, "--"+flag.Name, remedy.Quote(value))
			}
		}
	})
	return strings.Join(parts, " ")
}
