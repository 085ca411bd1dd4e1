package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/internal/disaster"
	"ichor.maesh.dev/internal/failure"
)

// restoreFlags are the command line of restore.
type restoreFlags struct {
	backupFlags
	state stateFlags

	options disaster.Options

	recover, live bool
	trusted       []string
	confirm       string
	timeScale     float64
}

func (a *app) restoreCommand() *cobra.Command {
	f := &restoreFlags{}
	var live *liveRestore
	cmd := &cobra.Command{
		Use:   "restore --live | --recover-cluster",
		Short: "Bring a cluster's etcd back from a snapshot",
		Long: `There are two restores. docs/recovery.md is the page for both, and says which one it is.

--live is for a cluster that works, or has an agent that does: a signed operation has the agent put a snapshot in the place of its etcd. It
says what would be done and what is lost, asks for the cluster's name, signs, pushes, and follows it to its end. It takes the flags of
'ichor run-op etcd-restore', of which it is the short form.

--recover-cluster is for a cluster whose etcd is lost: from its secrets bundle, a snapshot, and its control planes, which may be fresh
machines in maintenance mode or configured ones whose etcd is empty. No agent, no Kubernetes and no state are needed.
It shows what it would do and asks for the cluster's name. Then one control plane recovers etcd from the snapshot and the others join it.
A control plane that holds etcd data is refused unless --wipe names it. Killed or broken off at any moment, the same command goes on.`,
		Example: `  ichor restore --live --cluster prod --state s3://ichor/prod --age-identity key.txt
  ichor restore --live --cluster prod --snapshot etcd-20261129T100000Z.snapshot.age --age-identity key.txt --dry-run
  ichor restore --recover-cluster --fleet . --cluster prod --age-identity key.txt --state s3://ichor/prod
  ichor restore --recover-cluster --bundle secrets.yaml --cluster prod --file etcd-20261129T100000Z.snapshot.age \
    --control-plane cp-1=10.0.0.11 --control-plane cp-2=10.0.0.12 --control-plane cp-3=10.0.0.13`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case f.recover == f.live:
				return usageError(errors.New("which restore is meant was not said"),
					"give --live where etcd or an agent works, or --recover-cluster where the cluster's etcd is lost; docs/recovery.md says which")
			case f.live:
				return a.restoreLive(cmd.Context(), cmd, live)
			}
			if err := live.refuseLive(cmd); err != nil {
				return err
			}
			return f.withRetryHint(cmd, a.recoverCluster(cmd, f))
		},
	}
	f.add(cmd)
	f.addFile(cmd)
	f.state.addPlace(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.live, "live", false, "the cluster works, or has an agent that does: have the agent restore a snapshot, by a signed operation")
	flags.BoolVar(&f.recover, "recover-cluster", false, "the cluster's etcd is lost: recover it on control planes that are empty")
	flags.StringVar(&f.options.Snapshot, "snapshot", "latest", "the snapshot's name in the bucket, as 'ichor backup list' shows it, or latest (the newest that is not pre-restore)")
	flags.StringArrayVar(&f.options.ControlPlanes, "control-plane", nil,
		"a control plane as NAME=ADDRESS, or NAME of one in the checkout; given once or more, only these count (default: all approved ones in the checkout)")
	flags.StringArrayVar(&f.options.Without, "without", nil, "leave out this control plane, which is gone for good (may be repeated)")
	flags.StringArrayVar(&f.options.Wipe, "wipe", nil, "this control plane's etcd data, and all that its pods keep on its disk, may be lost (may be repeated)")
	flags.StringSliceVar(&f.trusted, "trust-maintenance-network", nil,
		"network (CIDR) in which a machine in maintenance mode gets its config without a fingerprint (may be repeated)")
	flags.BoolVar(&f.options.BumpRevision, "revision-bump", true, "raise etcd's revision, so that clients that live through this are told to read everything anew")
	flags.Int64Var(&f.options.MinRevision, "min-revision", 0, "with --recover-cluster: start etcd above this revision, if no state or backup records it")
	flags.BoolVar(&f.options.AcceptOlder, "accept-older", false, "allow a snapshot from more than one Kubernetes minor version ago")
	flags.BoolVar(&f.options.DryRun, "dry-run", false, "print the plan and change nothing; exits 1 if the restore is blocked")
	flags.BoolVar(&f.options.StartOver, "start-over", false, "give up the recovery that is under way, and begin a new one")
	flags.StringVar(&f.options.SpoolDir, "spool", "", "a private folder with room for three times the snapshot (default: in the user's cache folder)")
	flags.StringVar(&f.options.WorkDir, "work", "", "where the recovery's marker is kept when the snapshot is a file or the bucket is read-only (default: in the user's cache folder)")
	flags.StringVar(&f.confirm, "confirm", "", "the cluster's name, which is asked for otherwise")
	flags.Float64Var(&f.timeScale, "time-scale", 1, "how many times as fast the time of the machines runs; for simulated ones only")
	live = a.addLive(cmd)
	return cmd
}

// withRetryHint scrubs an error, and suggests the same command if it has no hint.
func (f *restoreFlags) withRetryHint(cmd *cobra.Command, err error) error {
	if f.source != nil {
		err = f.source.Scrub(err)
	}
	if failed, ok := errors.AsType[*failure.Error](err); ok && failed.Hint == "" {
		failed.Hint = "when that is mended, go on with: " + commandLine(cmd)
	}
	return err
}

// commandLine is the command as it was given, to be typed again, without some of its flags.
func commandLine(cmd *cobra.Command, without ...string) string {
	parts := []string{"ichor restore", "--recover-cluster"}
	without = append(without, "recover-cluster", "start-over") // the first is there already, and the second would give up what goes on
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if slices.Contains(without, flag.Name) || slices.Contains(flag.Annotations[groupNote], liveOnlyFlags) {
			return
		}
		values := []string{flag.Value.String()}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		for _, value := range values {
			switch {
			case flag.Value.Type() == "bool" && value == "true":
				parts = append(parts, "--"+flag.Name)
			case flag.Value.Type() == "bool":
				parts = append(parts, "--"+flag.Name+"="+value)
			default:
				parts = append(parts, "--"+flag.Name, quoted(value))
			}
		}
	})
	return strings.Join(parts, " ")
}

// quoted is a word for a shell.
func quoted(word string) string {
	if word != "" && !strings.ContainsFunc(word, func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_=+./:,@%", r)
	}) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
