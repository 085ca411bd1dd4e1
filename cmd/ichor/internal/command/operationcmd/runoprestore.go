package operationcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/command/backupcmd"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

const TargetHelp = "control plane that recovers etcd from the snapshot (default: chosen by Ichor)"

const AcceptNoCopyHelp = "wipe etcd data even if no copy of it can be made"

// RestoreOpFlags are the flags of an etcd-restore beside those of every run-op.
type RestoreOpFlags struct {
	Snapshot, digest, localDataLoss, keyFile, spool    string
	target, backupRoot                                 string
	file                                               backupcmd.SnapshotFileFlags
	without                                            []string
	bump, acceptUnlisted, acceptOlder, NoFetch, NoLook bool
	acceptNoCopy                                       bool
	timeScale                                          float64
}

func (f *RestoreOpFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.Snapshot, "snapshot", "", "name from 'ichor backup list', or pre-upgrade (default: ask, or the newest that is not pre-restore)")
	flags.StringVar(&f.digest, "sha256", "", "SHA-256 of the stored --snapshot, if you cannot read the destination")
	flags.StringVar(&f.file.Path, "file", "", "local snapshot file to upload and restore")
	f.file.Add(flags)
	flags.StringVar(&f.target, "target", "", TargetHelp)
	flags.StringArrayVar(&f.without, "without", nil, "skip a control plane that is permanently off (may be repeated)")
	flags.StringVar(&f.localDataLoss, "local-data-loss", "", "set to accepted to allow erasing local pod data on control planes")
	flags.BoolVar(&f.bump, "revision-bump", true, "raise the etcd revision so that running clients reload their data")
	flags.BoolVar(&f.acceptUnlisted, "accept-unlisted", false, "allow a snapshot that is not in the backup index")
	flags.BoolVar(&f.acceptOlder, "accept-older", false, "allow a snapshot from before a CA rotation, or over one Kubernetes minor version old")
	flags.BoolVar(&f.acceptNoCopy, "accept-no-copy", false, AcceptNoCopyHelp)
	flags.BoolVar(&f.NoFetch, "no-fetch", false, "do not download the snapshot for the plan; the agent still verifies it")
	flags.BoolVar(&f.NoLook, "no-look", false, "do not probe the control planes for the plan; the agent still does")
	flags.StringVar(&f.keyFile, "s3-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, instead of the backup's")
	cli.AddBackupRoot(flags, &f.backupRoot)
	flags.StringVar(&f.spool, "spool", "", "private directory for temporary snapshot files (default: in the cache directory)")
	flags.Float64Var(&f.timeScale, "time-scale", 1, "speed-up factor, for simulated machines only")
}

// checkRestore refuses flags of a restore that make no sense.
func (f *RestoreOpFlags) check() error {
	switch {
	case f.localDataLoss != "" && f.localDataLoss != "accepted":
		return failure.New(fmt.Errorf("invalid --local-data-loss %q", f.localDataLoss), "use --local-data-loss accepted, or omit "+
			"it to be prompted")
	case f.file.Path != "" && (f.Snapshot != "" || f.digest != "" || f.NoFetch):
		return failure.New(errors.New("--file cannot be combined with --snapshot, --sha256 or --no-fetch"), "omit them")
	case f.file.Path == "" && f.file.TakenAt != "":
		return failure.New(errors.New("--taken-at requires --file"), "set --file FILE, or omit --taken-at")
	case f.digest != "" && (f.Snapshot == "" || f.Snapshot == backup.PreUpgradeAlias):
		return failure.New(errors.New("--sha256 requires --snapshot"), "set --snapshot NAME")
	}
	if _, ok := backup.ParseName(f.Snapshot); f.Snapshot != "" && f.Snapshot != backup.PreUpgradeAlias && !ok {
		return failure.New(fmt.Errorf("invalid snapshot name %q; expected a name such as etcd-20261129T100000Z.snapshot.age", f.Snapshot), "run 'ichor backup list' to see the snapshots")
	}
	return nil
}

func (f *RestoreOpFlags) request() runop.RestoreRequest {
	return runop.RestoreRequest{
		Snapshot: schema.SnapshotRef{Name: f.Snapshot, SHA256: f.digest},
		Without:  f.without, LocalDataLoss: f.localDataLoss, PlainRevision: !f.bump, AcceptUnlisted: f.acceptUnlisted, AcceptOlder: f.acceptOlder,
		Target: f.target, AcceptNoCopy: f.acceptNoCopy,
	}
}

func (r *RunOpRun) restoreSources() submit.RestoreSources {
	f := r.Flags.Restore
	sources := submit.RestoreSources{
		CredentialsFile: f.keyFile, BackupRoot: f.backupRoot, SkipFetch: f.NoFetch, SkipObserve: f.NoLook,
		RecoverFlags: r.recoverFlags(), Progress: r.Progress, File: r.file,
	}
	sources.SpoolDir, _ = cli.SpoolDir(f.spool) // Without one, the plan says that the snapshot was not inspected.
	if r.Interactive && r.Flags.confirm == "" && !r.Flags.DryRun {
		sources.Choose = r.chooseSnapshot
	}
	return sources
}

// openFile validates --file, if it is set.
func (r *RunOpRun) openFile() (err error) {
	f := r.Flags.Restore
	switch {
	case f == nil || f.file.Path == "":
		return nil
	case r.Flags.Print:
		return failure.New(errors.New("--print cannot be combined with --file, because it uploads nothing"),
			"upload the file with 'ichor backup put', then use --snapshot")
	}
	r.file, err = backupcmd.SnapshotFile(r.App, f.file, f.spool)
	return err
}

// uploadFile stores --file. It runs after signing, so that a refusal leaves the bucket unchanged.
func (r *RunOpRun) uploadFile(ctx context.Context) error {
	if r.file == nil {
		return nil
	}
	result, err := r.file.Upload(ctx)
	if err != nil {
		return failure.New(r.Scrubber.Error(fmt.Errorf("%w; the operation was not submitted", err)), "run the command again; --s3-credentials sets keys that can write")
	}
	fmt.Fprintln(r.Out, r.Clean(result))
	return nil
}

// recoverFlags are those with which 'ichor restore --recover-cluster' reaches what this command reaches.
func (r *RunOpRun) recoverFlags() string {
	fleet := "CHECKOUT"
	if dir := r.workspace.Dir(); dir != "" {
		fleet = remedy.Quote(dir)
	}
	text := "--fleet " + fleet + r.Flags.State.Typed() + cli.TypedBackupRoot(r.Flags.Restore.backupRoot)
	if scale := r.Flags.Restore.timeScale; scale != 1 {
		text += " --time-scale " + strconv.FormatFloat(scale, 'g', -1, 64)
	}
	return text
}

// AskLocalDataLoss has it typed that what pods keep on control planes may be lost.
func AskLocalDataLoss(ctx context.Context, a *cli.App, outcome string) error {
	fmt.Fprint(a.Err, "The local data of pods on the wiped control planes will be erased, as listed above.\nType accepted to continue: ")
	answer, err := a.ReadLine(ctx)
	if err != nil && !errors.Is(err, io.EOF) {
		return failure.New(fmt.Errorf("%s: %w", outcome, err), "")
	}
	if answer != "accepted" {
		return failure.Refuse(errors.New("local data loss was not accepted; "+outcome), "move the data first; a restore cannot preserve it")
	}
	return nil
}

// chooseSnapshot shows the newest snapshots and asks for one. Enter takes the first that is not pre-restore, which must exist.
func (r *RunOpRun) chooseSnapshot(ctx context.Context, list []backup.Snapshot) (backup.Snapshot, error) {
	const most = 12
	preset := slices.IndexFunc(list, func(s backup.Snapshot) bool { return !s.PreRestore })
	shown := list[:min(len(list), max(most, preset+1))]
	table := screen.NewTable(r.Err, "REVISION", "SIZE")
	fmt.Fprintln(table, "\tSNAPSHOT\tAGE\tSIZE\tREVISION\tDRILLED")
	for n, s := range shown {
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%d\t%s\n", n+1, s.Name+backupcmd.SnapshotLabel(s.PreRestore, s.PreUpgrade, s.Requested), backupcmd.SnapshotAge(r.Clock.Since(s.Time)), bytesize.Text(s.Size), s.Revision, backupcmd.DrilledText(s.Drill))
	}
	if err := table.Flush(); err != nil {
		return backup.Snapshot{}, err
	}
	if more := len(list) - len(shown); more > 0 {
		fmt.Fprintf(r.Err, "%d more not shown; see 'ichor backup list' and select one with --snapshot\n", more)
	}
	fmt.Fprintf(r.Err, "Snapshot to restore [%d]: ", preset+1)
	answer, err := r.ReadLine(ctx)
	if err != nil && !errors.Is(err, io.EOF) {
		return backup.Snapshot{}, failure.New(fmt.Errorf("nothing was signed: %w", err), "")
	}
	if answer == "" {
		return shown[preset], nil
	}
	n, err := strconv.Atoi(answer)
	if err != nil || n < 1 || n > len(shown) {
		return backup.Snapshot{}, failure.Refuse(fmt.Errorf("invalid choice %q; nothing was signed", answer), "enter a number from the list, or pass "+
			"--snapshot NAME")
	}
	return shown[n-1], nil
}
