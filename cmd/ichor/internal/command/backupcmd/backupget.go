package backupcmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/localpath"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/secretfile"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/file/diskspace"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/bytesize"
)

// backupGetFlags are the command line of backup get.
type backupGetFlags struct {
	cli.BackupFlags
	out, output string
	decrypt     bool
}

func backupGetCommand(a *cli.App) *cobra.Command {
	f := &backupGetFlags{}
	cmd := &cobra.Command{
		Use:   "get [NAME]",
		Short: "Download a snapshot",
		Long: `Downloads and verifies a snapshot (the newest by default). The file is written atomically with mode
0600, is excluded from Git commits, and never replaces an existing file.

With --decrypt, the file works with 'talosctl bootstrap --recover-from' and 'etcdutl snapshot
restore'. It contains the cluster's Secrets.`,
		Example: `  ichor backup get --fleet . --cluster prod --age-identity key.txt
  ichor backup get etcd-20261129T100000Z.snapshot.age --decrypt --out etcd.snapshot --fleet . --age-identity key.txt`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return getBackup(a, cmd, f, args) },
	}
	f.Add(cmd)
	f.AddFile(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&f.decrypt, "decrypt", false, "decrypt the snapshot, which contains the cluster's Secrets")
	flags.StringVar(&f.out, "out", "", "output file (default: the snapshot's name, without .age if decrypted)")
	cli.AddOutput(flags, &f.output, "text", "json")
	return cmd
}

func getBackup(a *cli.App, cmd *cobra.Command, f *backupGetFlags, args []string) error {
	if f.File != "" && !f.decrypt {
		return failure.New(errors.New("--file requires --decrypt"), "add --decrypt")
	}
	if err := refuseExisting(f.out); err != nil {
		return err
	}
	snapshot, err := f.Open(a, cmd, args)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	if f.out == "" {
		f.out = filepath.Base(snapshot.Name)
		if f.decrypt {
			f.out = strings.TrimSuffix(f.out, ".age")
		}
	}
	if err := refuseExisting(f.out); err != nil {
		return err
	}
	if err := needRoom(filepath.Dir(f.out), snapshot.Size); err != nil {
		return f.Source.Fail(err)
	}
	answer := BackupAnswer{Name: snapshot.Name, SealedSize: snapshot.Size, Listed: snapshot.Listed != nil, File: f.out}
	err = secretfile.Write(f.out, false, func(w io.Writer) error {
		var plain io.Reader = snapshot.Checked
		if f.decrypt {
			var err error
			if plain, err = snapshot.Decrypt(); err != nil {
				return err
			}
		}
		size, err := io.Copy(w, plain)
		if f.decrypt {
			answer.Size = size
		}
		return err
	})
	if err != nil {
		return f.Source.Fail(fmt.Errorf("cannot download %s; nothing was saved: %w", snapshot.Name, err))
	}
	answer.SHA256 = snapshot.SHA256()
	if f.output == "json" {
		return json.NewEncoder(a.Out).Encode(answer)
	}
	what := "encrypted"
	if f.decrypt {
		what = "UNENCRYPTED, contains every Secret of the cluster"
	}
	fmt.Fprintf(a.Out, "%s: %s%s%s\n", a.Clean(f.out), what, digestText(a, "; ", answer.SHA256), listedText(answer.Listed))
	return nil
}

func refuseExisting(file string) error {
	if localpath.Exists(file) {
		return failure.Refuse(fmt.Errorf("%s already exists", file), "move it away, or use --out to write another file")
	}
	return nil
}

// needRoom refuses at once what would fill the disk in the end.
func needRoom(folder string, size int64) error {
	free, err := diskspace.Free(folder)
	if err != nil {
		return failure.New(err, "set --out to a file in an existing directory")
	}
	if free < size {
		return failure.New(fmt.Errorf("the snapshot needs %s, but %s has only %s free", bytesize.Text(size), folder, bytesize.Text(free)), "free some space, or set --out to "+
			"another location")
	}
	return nil
}
