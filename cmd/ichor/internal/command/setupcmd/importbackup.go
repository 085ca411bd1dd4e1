package setupcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/cmd/ichor/internal/author/fleetdir"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/userconfig"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/statefile/objectstore"
)

func importBackupCommand(a *cli.App) *cobra.Command {
	var options snapshots.Options
	var out string
	var lastSuccessful bool
	f := &initFlags{}
	cmd := &cobra.Command{
		Use:   "backup --from DESTINATION --age-identity FILE --out DIR",
		Short: "Recover a cluster's files from its backup",
		Long: `Writes the cluster's files and secrets bundle that a backup keeps beside its snapshots.
It needs only the age identity, and contacts no machine. The copy has no Git history.
It recovers every cluster that the identities open, and prints each copy's commit and recipients.

If the cluster is running, take it over with 'ichor cluster adopt'. If it is lost, run
'ichor restore --recover-cluster' first.`,
		Example: "  ichor import backup --from ~/ichor-backups --age-identity prod.agekey --out fleet --save-config --commit",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if options.From == "" || out == "" || len(options.IdentityFiles) == 0 {
				return failure.New(errors.New("--from, --age-identity and --out are required"), "see 'ichor import backup --help'")
			}
			name := clustercopy.Key
			if lastSuccessful {
				name = clustercopy.SuccessfulKey
			}
			return importBackup(cmd.Context(), a, f, options, name, out)
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&options.From, "from", "", "directory or s3://BUCKET/PREFIX of the backups")
	flags.StringSliceVar(&options.IdentityFiles, "age-identity", nil, "age identity or SSH key file that decrypts secrets (may be repeated)")
	flags.StringVar(&options.Cluster, "cluster", "", "recover only this cluster")
	flags.StringVar(&out, "out", "", "new directory for the fleet, or a checkout to add the clusters to")
	flags.BoolVar(&lastSuccessful, "last-successful", false, "recover the last commit that succeeded, instead of the last one applied")
	cli.AddSourceBucket(flags, &options)
	f.setup.add(cmd)
	return cmd
}

func importBackup(ctx context.Context, a *cli.App, f *initFlags, options snapshots.Options, name, out string) error {
	dir, err := filepath.Abs(out)
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	// The saved settings name this directory, so another import must use it too.
	undo := "delete the files that this import added, commit that"
	if errors.Is(err, os.ErrNotExist) {
		undo = fmt.Sprintf("run 'mv %s %s'", remedy.Quote(dir), remedy.Quote(dir+".failed"))
	}
	if _, err := os.Stat(filepath.Join(dir, ".git")); err != nil && len(entries) > 0 {
		return failure.New(fmt.Errorf("%s is not empty, and is not the root of a checkout", out), "choose another --out, or run 'git init' there")
	}
	options.Notice = func(text string) { fmt.Fprintln(a.Err, "warning:", a.Clean(text)) }
	copies, err := snapshots.FindFiles(ctx, options, name)
	if err != nil {
		return err
	}
	var identities []string
	for _, file := range options.IdentityFiles {
		full, err := filepath.Abs(file)
		if err != nil {
			return err
		}
		identities = append(identities, full)
	}
	// This finds errors in the settings before anything is written.
	if _, err := prepareRecovery(ctx, a, *f, dir, copies[0], identities); err != nil {
		return err
	}
	written, err := fleetdir.WriteCopies(dir, copies)
	if err != nil {
		return err
	}
	for _, found := range copies {
		printRecovered(a, found, out, undo)
	}
	fmt.Fprintln(a.Out, "Check the dates and recipients above. Ichor cannot tell if someone has replaced the whole backup, or put back an older one.")
	var next []string
	for _, found := range copies {
		own, err := prepareRecovery(ctx, a, *f, dir, found, identities)
		if err != nil {
			return err
		}
		own.setup.commit = f.setup.commit && len(written[found.Cluster]) > 0
		if err := finishSetup(ctx, a, own, written[found.Cluster]); err != nil {
			return err
		}
		if own.backup.url == "" && found.Directory != "" {
			options.Notice(fmt.Sprintf("the backups must be in a directory named %s; move theirs, or set backup-root to its parent", found.Directory))
		}
		next = append(next, takeOverCommands(found, own.setup.state.URL)...)
	}
	importBackupNext(a, f, out, identities, next)
	return nil
}

// prepareRecovery returns the setup of one cluster. It adds to the settings that other clusters have saved.
func prepareRecovery(ctx context.Context, a *cli.App, f initFlags, dir string, found *snapshots.Files, identities []string) (*initFlags, error) {
	saved, err := userconfig.Load(a.Getenv)
	if err != nil {
		return nil, err
	}
	f.cluster = found.Cluster
	if !saved.Differs("backup-root", found.BackupRoot) {
		f.backup.url = found.BackupRoot
	}
	if err := prepareSetup(ctx, a, &f, dir, &initKeys{}); err != nil {
		return nil, err
	}
	if !f.setup.save {
		return &f, nil
	}
	all := saved.Get("age-identity")
	all = xslices.AppendNew(all, identities...)
	return &f, f.setup.config.Set("age-identity", all...)
}

// printRecovered describes a copy. undo tells the user how to take this import back.
func printRecovered(a *cli.App, found *snapshots.Files, out, undo string) {
	fmt.Fprintf(a.Out, "Recovered %s of cluster %s (ID %s) into %s.\n", plural.Count(len(found.Files), "file"), a.Clean(found.Cluster), found.ID, a.Clean(out))
	fmt.Fprintf(a.Out, "  from: %s\n", a.Clean(found.Describe()))
	for _, recipient := range found.Recipients() {
		fmt.Fprintf(a.Out, "  recipient: %s\n", a.Clean(recipient))
	}
	version := found.Version()
	freshness, text := found.Evidence.Compare(version)
	if freshness == clustercopy.Current {
		fmt.Fprintf(a.Out, "  The copy %s; it may lack a commit that was applied since.\n", a.Clean(text))
	} else {
		fmt.Fprintf(a.Err, "warning: the copy %s; an adoption removes the settings that it lacks\n", a.Clean(text))
	}
	record := found.Evidence.Record
	if record == nil || record.Successful.Digest == "" {
		return
	}
	if version.Digest == record.Applied.Digest && version.Digest != record.Successful.Digest {
		fmt.Fprintf(a.Err, "warning: this commit is not known to have succeeded; for %s, do not adopt yet: %s, and repeat this command with --last-successful and the same --out\n",
			a.Clean(record.Successful.Describe()), a.Clean(undo))
	}
}

func takeOverCommands(found *snapshots.Files, state string) []string {
	takeOver := "ichor cluster adopt " + found.Cluster + " --follow"
	if where, _ := objectstore.ParseStoreURL(state); where.Bucket != "" || found.Observes {
		takeOver = "ichor apply " + found.Cluster + " --allow-rewind" // The state may have survived, and name a lost commit.
	}
	return []string{"ichor restore --recover-cluster --cluster " + found.Cluster + "    # only if the cluster is lost", takeOver}
}

func importBackupNext(a *cli.App, f *initFlags, out string, identities, takeOver []string) {
	var lines []string
	if !f.setup.commit {
		lines = append(lines, "git init --initial-branch=main && git add . && git commit -m 'Recover from the backup'")
	}
	if !f.setup.save {
		lines = append(lines, "ichor config set age-identity "+strings.Join(xslices.Map(identities, remedy.Quote), " "), "# also set state, backup-root, key and allowed-signers")
	}
	fmt.Fprintf(a.Err, "\nNext, in %s:\n", a.Clean(out))
	for _, line := range append(lines, takeOver...) {
		cli.PrintCommand(a.Err, "  %s", a.Clean(line))
	}
}
