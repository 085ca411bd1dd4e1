package main

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/change"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/setup"
)

// backupFlags select a cluster's snapshots.
type backupFlags struct {
	snapshots.Options
	// source is set by load.
	source *snapshots.Source
}

// addBackupRoot adds the flag that allows backups to directories.
func addBackupRoot(flags *pflag.FlagSet, root *string) {
	flags.StringVar(root, "backup-root", "", "directory that holds the backups with a destination.directory (default: ~/.local/state/ichor-backups, if it exists)")
}

// useDefaultBackupRoot sets an empty --backup-root to the directory that init creates. On a host
// without it, commits still cannot direct a backup to a directory.
func (a *app) useDefaultBackupRoot(cmd *cobra.Command) error {
	flag, root := cmd.Flags().Lookup("backup-root"), userconfig.DefaultBackupRoot(a.getenv)
	if flag == nil || flag.Value.String() != "" || !localpath.Exists(root) {
		return nil
	}
	return flag.Value.Set(root)
}

// typedBackupRoot returns the flag as it would be typed for another command.
func typedBackupRoot(root string) string {
	if root == "" {
		return ""
	}
	return " --backup-root " + remedy.Quote(root)
}

func (f *backupFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Dir, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.Cluster, "cluster", "", "name of the cluster, if there are several")
	flags.StringVar(&f.Backup, "backup", "", "name of the TalosEtcdBackup, if there are several")
	flags.StringSliceVar(&f.IdentityFiles, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&f.BundleFile, "bundle", "", "plain or encrypted secrets bundle, instead of the checkout's")
	addBackupRoot(flags, &f.BackupRoot)
	flags.StringVar(&f.From, "from", "", "s3://BUCKET/PREFIX or directory of the snapshots, instead of the checkout's")
	addSourceBucket(flags, &f.Options)
}

// addSourceBucket adds the flags that configure the server of --from.
func addSourceBucket(flags *pflag.FlagSet, f *snapshots.Options) {
	flags.StringVar(&f.Endpoint, "s3-endpoint", "", "S3 server URL for --from (default: AWS)")
	flags.StringVar(&f.Region, "s3-region", "", "bucket region for --from")
	flags.StringVar(&f.CA, "s3-ca", "", "CA certificate file for --from")
	flags.StringVar(&f.Addressing, "s3-addressing", "auto", "bucket addressing for --from: auto, path or host")
	flags.StringVar(&f.KeyFile, "s3-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, instead of the backup's")
}

// addFile adds the flag for a snapshot that is on this machine.
func (f *backupFlags) addFile(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.File, "file", "", "local snapshot file, instead of one in the bucket")
}

func (f *backupFlags) load(a *app, cmd *cobra.Command) (err error) {
	if err := f.check(cmd); err != nil {
		return err
	}
	f.Notice, f.Progress = func(line string) { fmt.Fprintln(a.err, line) }, a.progress
	f.Roots = change.Roots(f.Dir, a.paths)
	f.source, err = snapshots.Load(f.Options)
	return err
}

// open opens the snapshot that the optional argument names.
func (f *backupFlags) open(a *app, cmd *cobra.Command, args []string) (*snapshots.Reader, error) {
	if err := f.load(a, cmd); err != nil {
		return nil, err
	}
	return f.source.Open(cmd.Context(), cmp.Or(args...))
}

// check refuses flags that would be ignored.
func (f *backupFlags) check(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	for _, name := range []string{"s3-endpoint", "s3-region", "s3-ca", "s3-addressing"} {
		if changed(name) && f.From == "" {
			return failure.New(fmt.Errorf("--%s requires --from; otherwise the TalosEtcdBackup sets it", name), "add --from s3://bucket/prefix")
		}
	}
	switch {
	case f.From != "" && f.BundleFile == "" && f.Cluster == "" && !changed("fleet"):
		return failure.New(errors.New("--from requires the cluster's secrets bundle to decrypt snapshots"), "set --bundle FILE, or set --fleet to a "+
			"checkout that contains it")
	case f.File != "" && f.From != "":
		return failure.New(errors.New("--file and --from are mutually exclusive"), "use --file for a local snapshot or "+
			"--from for a bucket or directory")
	case f.Backup != "" && (f.From != "" || f.File != ""):
		return failure.New(errors.New("--backup cannot be used with --from or --file"), "use only one of them")
	}
	return nil
}

// spoolDir returns the value of --spool, or its default in the cache directory.
func spoolDir(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	cache, err := setup.CacheDir("")
	if err != nil {
		return "", failure.New(errors.New("cannot find a cache directory"), "set --spool DIR")
	}
	return filepath.Join(cache, "spool"), nil
}
