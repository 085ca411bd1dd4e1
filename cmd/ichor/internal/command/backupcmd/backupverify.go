package backupcmd

import (
	"encoding/json"
	"fmt"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/text/bytesize"
)

func backupVerifyCommand(a *cli.App) *cobra.Command {
	f := &cli.BackupFlags{}
	var output string
	cmd := &cobra.Command{
		Use:   "verify [NAME]",
		Short: "Verify the integrity of a snapshot",
		Long: `Reads and decrypts a snapshot (the newest by default) without saving it. Checks its digest against
the index, and etcd's own checksum. To test a restore, use 'ichor backup drill'.

Exits 1 if the snapshot is corrupt or missing, and 2 if it cannot be checked.`,
		Example: `  ichor backup verify --fleet . --cluster prod --age-identity key.txt
  ichor backup verify --bundle secrets.yaml --file etcd-20261129T100000Z.snapshot.age`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return verifyBackup(a, cmd, f, args, output) },
	}
	f.Add(cmd)
	f.AddFile(cmd)
	cli.AddOutput(cmd.Flags(), &output, "text", "json")
	return cmd
}

// BackupAnswer is what verify and get print as JSON.
type BackupAnswer struct {
	Name       string `json:"name"`
	Size       int64  `json:"size,omitempty"`
	SealedSize int64  `json:"sealedSize"`
	SHA256     string `json:"sha256"`
	Revision   int64  `json:"revision,omitempty"`
	// Listed says that the sealed index lists it with this very digest.
	Listed bool   `json:"listed"`
	File   string `json:"file,omitempty"`
}

func verifyBackup(a *cli.App, cmd *cobra.Command, f *cli.BackupFlags, args []string, output string) error {
	snapshot, err := f.Open(a, cmd, args)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	size, revision, err := backup.VerifySealed(snapshot.Checked, f.Source.Owner.Passphrase)
	if err == nil && snapshot.Listed != nil {
		err = snapshot.Listed.Agrees(size, revision)
	}
	if err != nil {
		return f.Source.Fail(fmt.Errorf("verifying %s: %w", snapshot.Name, err))
	}
	answer := BackupAnswer{Name: snapshot.Name, Size: size, SealedSize: snapshot.Size, SHA256: snapshot.SHA256(), Revision: revision, Listed: snapshot.Listed != nil}
	if output == "json" {
		return json.NewEncoder(a.Out).Encode(answer)
	}
	fmt.Fprintf(a.Out, "%s is intact: %s, revision %d%s%s\n", a.Clean(answer.Name), bytesize.Text(size), revision, digestText(a, ", ", answer.SHA256), listedText(answer.Listed))
	return nil
}

// digestText returns a snapshot's digest after a separator, or "" without --verbose.
func digestText(a *cli.App, separator, sha256 string) string {
	if !a.Verbose {
		return ""
	}
	return separator + "SHA-256 of the stored object " + sha256
}

func listedText(listed bool) string {
	if listed {
		return " (matches the index)"
	}
	return " (not in the index)"
}
