package backupcmd

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
)

const CustomEncryptionHelp = "accept a file whose Secrets the bundle cannot decrypt, if a patch sets other encryption keys"

// SnapshotFileFlags describe a local snapshot that is to be uploaded.
type SnapshotFileFlags struct {
	Path, TakenAt    string
	customEncryption bool
}

func (f *SnapshotFileFlags) Add(flags *pflag.FlagSet) {
	flags.StringVar(&f.TakenAt, "taken-at", "", "when the file was taken, such as 2026-11-29T10:00:00Z (default: from a name that Ichor gave it)")
	flags.BoolVar(&f.customEncryption, "custom-encryption", false, CustomEncryptionHelp)
}

// SnapshotFile validates the flags. The time is not guessed, because the check for CA rotations relies on it.
func SnapshotFile(a *cli.App, f SnapshotFileFlags, spool string) (*snapshots.File, error) {
	const hint = "set --taken-at to a time such as 2026-11-29T10:00:00Z"
	at, named := backup.ParseName(strings.TrimSuffix(filepath.Base(f.Path), ".age") + ".age")
	if f.TakenAt != "" {
		var err error
		if at, err = time.Parse(time.RFC3339, f.TakenAt); err != nil {
			return nil, failure.New(fmt.Errorf("invalid --taken-at %q", f.TakenAt), hint)
		}
	} else if !named {
		return nil, failure.New(fmt.Errorf("cannot tell when %s was taken", f.Path), hint)
	}
	if now := a.Clock.Now(); at.After(now) {
		return nil, failure.New(fmt.Errorf("%s is in the future; it is now %s", at.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)),
			"correct --taken-at, including its time zone")
	}
	spool, err := cli.SpoolDir(spool)
	if err != nil {
		return nil, err
	}
	return &snapshots.File{Path: f.Path, TakenAt: at, SpoolDir: spool, CustomEncryption: f.customEncryption,
		Notice: func(line string) { fmt.Fprintln(a.Err, a.Clean(line)) }}, nil
}

func backupPutCommand(a *cli.App) *cobra.Command {
	f := &cli.BackupFlags{}
	var local SnapshotFileFlags
	var spool, output string
	cmd := &cobra.Command{
		Use:   "put FILE",
		Short: "Verify, encrypt and upload a snapshot file",
		Long: `Uploads a file from 'talosctl etcd snapshot' or 'ichor backup get'. It never replaces a snapshot.
The upload is not added to the index, so it is restored only by name and retention never deletes it.

Exits 1, and uploads nothing, if the file is damaged or from another cluster.`,
		Example: "  ichor backup put etcd.snapshot --cluster prod --age-identity key.txt --taken-at 2026-11-29T10:00:00Z",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			local.Path = args[0]
			file, err := SnapshotFile(a, local, spool)
			if err != nil {
				return err
			}
			defer file.Close()
			if err := f.Load(a, cmd); err != nil {
				return err
			}
			return f.Source.Scrub(putBackup(a, cmd, f.Source, file, output))
		},
	}
	f.Add(cmd)
	local.Add(cmd.Flags())
	cmd.Flags().StringVar(&spool, "spool", "", "private directory with space for three times the snapshot (default: in the cache directory)")
	cli.AddOutput(cmd.Flags(), &output, "text", "json")
	return cmd
}

func putBackup(a *cli.App, cmd *cobra.Command, source *snapshots.Source, file *snapshots.File, output string) error {
	destination, err := source.Destination(cmd.Context())
	if err != nil {
		return err
	}
	if err := file.Prepare(cmd.Context(), destination, source.Bundle, source.Owner.Passphrase); err != nil {
		return err
	}
	result, err := file.Upload(cmd.Context())
	if err != nil {
		return err
	}
	if output == "json" {
		return json.NewEncoder(a.Out).Encode(BackupAnswer{Name: file.Name, Size: file.Contents.Size, SealedSize: file.EncryptedSize, SHA256: file.SHA256,
			Revision: file.Contents.Revision, Listed: file.Listed != nil, File: file.Path})
	}
	fmt.Fprintln(a.Out, a.Clean(result))
	fmt.Fprintf(a.Out, "It has %d keys at revision %d%s\n", file.Contents.Keys, file.Contents.Revision, digestText(a, "; ", file.SHA256))
	if file.Listed == nil {
		fmt.Fprintf(a.Out, "To restore it, pass --snapshot %s --accept-unlisted to 'ichor restore --live'\n", file.Name)
	}
	return nil
}
