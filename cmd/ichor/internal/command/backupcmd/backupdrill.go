package backupcmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/failure"
)

// backupDrillFlags are the command line of backup drill.
type backupDrillFlags struct {
	cli.BackupFlags
	spool, output string
	noRecord      bool
}

func backupDrillCommand(a *cli.App) *cobra.Command {
	f := &backupDrillFlags{}
	cmd := &cobra.Command{
		Use:   "drill [NAME]",
		Short: "Test a snapshot by restoring it locally",
		Long: `Downloads a snapshot (the newest by default), restores it into a temporary etcd data directory and
counts its keys. It also fails if the copy of the cluster's files is damaged or outdated.
The cluster is not changed. The result is recorded in the backup index; use
--no-record with read-only credentials.

Needs twice the snapshot's size in --spool. Exits 1 if the snapshot cannot be restored, and 2 if the
test cannot run.`,
		Example: `  ichor backup drill --fleet . --cluster prod --age-identity key.txt
  ichor backup drill --bundle secrets.yaml --file etcd-20261129T100000Z.snapshot.age`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return drillBackup(a, cmd, f, args) },
	}
	f.Add(cmd)
	f.AddFile(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.spool, "spool", "", "private directory for temporary snapshot files (default: in the cache directory)")
	flags.BoolVar(&f.noRecord, "no-record", false, "do not record the result in the index")
	cli.AddOutput(flags, &f.output, "text", "json")
	return cmd
}

// drillAnswer is drill's answer in JSON.
type drillAnswer struct {
	Name     string             `json:"name"`
	Drill    backup.DrillResult `json:"drill"`
	Listed   bool               `json:"listed"`
	Recorded bool               `json:"recorded"`
}

func drillBackup(a *cli.App, cmd *cobra.Command, f *backupDrillFlags, args []string) error {
	dir, err := cli.SpoolDir(f.spool)
	if err != nil {
		return err
	}
	spool, err := backup.OpenSpool(dir)
	if err != nil {
		return failure.New(err, "set --spool to another directory")
	}
	snapshot, err := f.Open(a, cmd, args)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	result, err := snapshot.Drill(cmd.Context(), spool, a.Clock.Now)
	if err != nil {
		return f.Source.Fail(fmt.Errorf("restore test of %s: %w", snapshot.Name, err))
	}
	answer := drillAnswer{Name: snapshot.Name, Drill: result, Listed: snapshot.Listed != nil}
	var unrecorded error
	if answer.Listed && !f.noRecord {
		unrecorded = snapshot.Destination.NoteDrill(cmd.Context(), snapshot.Name, result)
		answer.Recorded = unrecorded == nil
	}
	if err := printDrill(a, f.output, answer); err != nil {
		return failure.New(err, "")
	}
	switch {
	case !result.Passed:
		err = failure.Refuse(fmt.Errorf("restore test of %s failed: %s", snapshot.Name, result.Problem), "try another snapshot from 'ichor backup list'")
		if unrecorded != nil {
			err = failure.Refuse(fmt.Errorf("restore test of %s failed: %s; cannot record the result in the index: %w", snapshot.Name, result.Problem, unrecorded), "")
		}
		return f.Source.Fail(err)
	case unrecorded != nil:
		return f.Source.Fail(failure.New(fmt.Errorf("restore test of %s passed, but cannot record the result in the index: %w", snapshot.Name, unrecorded),
			"use --no-record with read-only credentials"))
	}
	files, err := f.Source.CheckFiles(cmd.Context(), snapshot.Destination)
	if files != "" {
		fmt.Fprintln(a.Err, a.Clean(files))
	}
	return err
}

func printDrill(a *cli.App, output string, answer drillAnswer) error {
	if output == "json" {
		return json.NewEncoder(a.Out).Encode(answer)
	}
	if !answer.Drill.Passed {
		return nil // what is wrong is said as the error
	}
	recorded := "result not recorded"
	if answer.Recorded {
		recorded = "result recorded in the index"
	}
	fmt.Fprintf(a.Out, "Restore test of %s passed (revision %d, %d keys); the cluster was not changed; %s\n",
		a.Clean(answer.Name), answer.Drill.Revision, answer.Drill.Keys, recorded)
	table := a.Table()
	for _, name := range slices.Sorted(maps.Keys(answer.Drill.Resources)) {
		fmt.Fprintf(table, "  %s\t%d\n", a.Clean(name), answer.Drill.Resources[name])
	}
	return table.Flush()
}
