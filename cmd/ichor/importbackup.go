package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/snapshots"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/statefile"
)

func (a *app) importBackupCommand() *cobra.Command {
	var options snapshots.Options
	var out string
	f := &initFlags{}
	cmd := &cobra.Command{
		Use:   "backup --from DESTINATION --age-identity FILE --out DIR",
		Short: "Recover a cluster's files from its backup",
		Long: `Writes the cluster's files and secrets bundle that a backup with includeFiles keeps beside its
snapshots. It needs only the age identity, and contacts no machine. The copy has no Git history.

If the cluster is running, take it over with 'ichor cluster adopt'. If it is lost, run
'ichor restore --recover-cluster' first.`,
		Example: "  ichor import backup --from ~/ichor-backups --age-identity prod.agekey --out fleet --save-config --commit",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if options.From == "" || out == "" || len(options.IdentityFiles) == 0 {
				return usageError(errors.New("--from, --age-identity and --out are required"), "see 'ichor import backup --help'")
			}
			return a.importBackup(cmd.Context(), f, options, out)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&options.From, "from", "", "directory or s3://BUCKET/PREFIX of the backups")
	flags.StringSliceVar(&options.IdentityFiles, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&options.Cluster, "cluster", "", "name of the cluster, if there are several")
	flags.StringVar(&out, "out", "", "new directory for the fleet")
	addSourceBucket(flags, &options)
	f.setup.add(cmd)
	return cmd
}

func (a *app) importBackup(ctx context.Context, f *initFlags, options snapshots.Options, out string) error {
	dir, err := filepath.Abs(out)
	if err != nil {
		return err
	}
	if entries, _ := os.ReadDir(dir); len(entries) > 0 {
		return cannot(fmt.Errorf("%s is not empty", out), "choose another --out")
	}
	found, err := snapshots.FindFiles(ctx, options)
	if err != nil {
		return err
	}
	identity, err := filepath.Abs(options.IdentityFiles[0])
	if err != nil {
		return err
	}
	f.cluster, f.backup.url = found.Cluster, found.BackupRoot
	keys := &initKeys{}
	if !a.isDefault("age-identity") {
		keys.out = identity
	}
	if err := a.prepareSetup(ctx, f, dir, keys); err != nil {
		return err
	}
	undo := &undoing{}
	var written []string
	for _, name := range slices.Sorted(maps.Keys(found.Files)) {
		file := filepath.Join(dir, filepath.FromSlash(name))
		if err := cmp.Or(undo.makeFolder(filepath.Dir(file)), undo.write(file, found.Files[name], 0o644)); err != nil {
			undo.run()
			return notWritten(err)
		}
		written = append(written, file)
	}
	fmt.Fprintf(a.out, "Recovered %s of cluster %s (ID %s) into %s.\n", plural.Count(len(written), "file"), a.clean(found.Cluster), found.ID, a.clean(out))
	if err := a.finishSetup(ctx, f, written); err != nil {
		return err
	}
	a.importBackupNext(f, found, out, identity)
	return nil
}

func (a *app) importBackupNext(f *initFlags, found *snapshots.Files, out, identity string) {
	if found.BackupRoot == "" && found.Directory != "" {
		fmt.Fprintf(a.err, "warning: the backups must be in a directory named %s; rename theirs, and set backup-root to its parent\n", a.clean(found.Directory))
	}
	lines := []string{"", "Next, in " + out + ":"}
	if !f.setup.commit {
		lines = append(lines, "  git init --initial-branch=main && git add . && git commit -m 'Recover cluster "+found.Cluster+"'")
	}
	if !f.setup.save {
		lines = append(lines, "  ichor config set age-identity "+quoted(identity), "  # also set state, backup-root, key and allowed-signers")
	}
	takeOver := "  ichor cluster adopt " + found.Cluster + " --follow"
	if where, _ := statefile.ParseStoreURL(f.setup.state.url); where.Bucket != "" || found.Observes {
		takeOver = "  ichor apply " + found.Cluster + " --allow-rewind" // The state may have survived, and name a lost commit.
	}
	lines = append(lines, "  ichor restore --recover-cluster --cluster "+found.Cluster+"    # only if the cluster is lost", takeOver)
	for _, line := range lines {
		fmt.Fprintln(a.err, a.clean(line))
	}
}
