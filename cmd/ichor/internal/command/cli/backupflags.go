package cli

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

// BackupFlags select a cluster's snapshots.
type BackupFlags struct {
	snapshots.Options
	// Source is set by load.
	Source *snapshots.Source
}

// AddBackupRoot adds the flag that allows backups to directories.
func AddBackupRoot(flags *pflag.FlagSet, root *string) {
	flags.StringVar(root, "backup-root", "", "directory that holds the backups with a destination.directory (default: ~/.local/state/ichor-backups, if it exists)")
}

// UseDefaultBackupRoot sets an empty --backup-root to the directory that init creates. On a host
// without it, commits still cannot direct a backup to a directory.
func (a *App) UseDefaultBackupRoot(cmd *cobra.Command) error {
	flag, root := cmd.Flags().Lookup("backup-root"), userconfig.DefaultBackupRoot(a.Getenv)
	if flag == nil || flag.Value.String() != "" || !localpath.Exists(root) {
		return nil
	}
	return flag.Value.Set(root)
}

// TypedBackupRoot returns the flag as it would be typed for another command.
func TypedBackupRoot(root string) string {
	if root == "" {
		return ""
	}
	return " --backup-root " + remedy.Quote(root)
}

func (f *BackupFlags) Add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Dir, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.Cluster, "cluster", "", "name of the cluster, if there are several")
	flags.StringVar(&f.Backup, "backup", "", "name of the TalosEtcdBackup, if there are several")
	flags.StringSliceVar(&f.IdentityFiles, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&f.BundleFile, "bundle", "", "plain or encrypted secrets bundle, instead of the checkout's")
	AddBackupRoot(flags, &f.BackupRoot)
	flags.StringVar(&f.From, "from", "", "s3://BUCKET/PREFIX or directory of the snapshots, instead of the checkout's")
	AddSourceBucket(flags, &f.Options)
}

// AddSourceBucket adds the flags that configure the server of --from.
func AddSourceBucket(flags *pflag.FlagSet, f *snapshots.Options) {
	flags.StringVar(&f.Endpoint, "s3-endpoint", "", "S3 server URL for --from (default: AWS)")
	flags.StringVar(&f.Region, "s3-region", "", "bucket region for --from")
	flags.StringVar(&f.CA, "s3-ca", "", "CA certificate file for --from")
	flags.StringVar(&f.Addressing, "s3-addressing", "auto", "bucket addressing for --from: auto, path or host")
	flags.StringVar(&f.KeyFile, "s3-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, instead of the backup's")
}

// AddFile adds the flag for a snapshot that is on this machine.
func (f *BackupFlags) AddFile(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.File, "file", "", "local snapshot file, instead of one in the bucket")
}

func (f *BackupFlags) Load(a *App, cmd *cobra.Command) (err error) {
	if err := f.check(cmd); err != nil {
		return err
	}
	f.Notice, f.Progress = func(line string) { fmt.Fprintln(a.Err, line) }, a.Progress
	f.Roots = change.Roots(f.Dir, a.Paths)
	f.Source, err = snapshots.Load(f.Options)
	return err
}

// Open opens the snapshot that the optional argument names.
func (f *BackupFlags) Open(a *App, cmd *cobra.Command, args []string) (*snapshots.Reader, error) {
	if err := f.Load(a, cmd); err != nil {
		return nil, err
	}
	return f.Source.Open(cmd.Context(), cmp.Or(args...))
}

// check refuses flags that would be ignored.
func (f *BackupFlags) check(cmd *cobra.Command) error {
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

// SpoolDir returns the value of --spool, or its default in the cache directory.
func SpoolDir(given string) (string, error) {
	if given != "" {
		return given, nil
	}
	cache, err := setup.CacheDir("")
	if err != nil {
		return "", failure.New(errors.New("cannot find a cache directory"), "set --spool DIR")
	}
	return filepath.Join(cache, "spool"), nil
}
