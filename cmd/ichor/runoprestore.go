package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/cmd/ichor/internal/screen"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/bytesize"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

const targetHelp = "control plane that recovers etcd from the snapshot (default: chosen by Ichor)"

const acceptNoCopyHelp = "wipe etcd data even if no copy of it can be made"

// restoreOpFlags are the flags of an etcd-restore beside those of every run-op.
type restoreOpFlags struct {
	snapshot, digest, localDataLoss, keyFile, spool    string
	target, backupRoot                                 string
	file                                               snapshotFileFlags
	without                                            []string
	bump, acceptUnlisted, acceptOlder, noFetch, noLook bool
	acceptNoCopy                                       bool
	timeScale                                          float64
}

func (f *restoreOpFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.snapshot, "snapshot", "", "name from 'ichor backup list', or pre-upgrade (default: ask, or the newest that is not pre-restore)")
	flags.StringVar(&f.digest, "sha256", "", "SHA-256 of the stored --snapshot, if you cannot read the destination")
	flags.StringVar(&f.file.path, "file", "", "local snapshot file to upload and restore")
	f.file.add(flags)
	flags.StringVar(&f.target, "target", "", targetHelp)
	flags.StringArrayVar(&f.without, "without", nil, "skip a control plane that is permanently off (may be repeated)")
	flags.StringVar(&f.localDataLoss, "local-data-loss", "", "set to accepted to allow erasing local pod data on control planes")
	flags.BoolVar(&f.bump, "revision-bump", true, "raise the etcd revision so that running clients reload their data")
	flags.BoolVar(&f.acceptUnlisted, "accept-unlisted", false, "allow a snapshot that is not in the backup index")
	flags.BoolVar(&f.acceptOlder, "accept-older", false, "allow a snapshot from before a CA rotation, or over one Kubernetes minor version old")
	flags.BoolVar(&f.acceptNoCopy, "accept-no-copy", false, acceptNoCopyHelp)
	flags.BoolVar(&f.noFetch, "no-fetch", false, "do not download the snapshot for the plan; the agent still verifies it")
	flags.BoolVar(&f.noLook, "no-look", false, "do not probe the control planes for the plan; the agent still does")
	flags.StringVar(&f.keyFile, "s3-credentials", "", "plain or encrypted file with accessKeyID and secretAccessKey, instead of the backup's")
	addBackupRoot(flags, &f.backupRoot)
	flags.StringVar(&f.spool, "spool", "", "private directory for temporary snapshot files (default: in the cache directory)")
	flags.Float64Var(&f.timeScale, "time-scale", 1, "speed-up factor, for simulated machines only")
}

// checkRestore refuses flags of a restore that make no sense.
func (f *restoreOpFlags) check() error {
	switch {
	case f.localDataLoss != "" && f.localDataLoss != "accepted":
		return failure.New(fmt.Errorf("invalid --local-data-loss %q", f.localDataLoss), "use --local-data-loss accepted, or omit "+
			"it to be prompted")
	case f.file.path != "" && (f.snapshot != "" || f.digest != "" || f.noFetch):
		return failure.New(errors.New("--file cannot be combined with --snapshot, --sha256 or --no-fetch"), "omit them")
	case f.file.path == "" && f.file.takenAt != "":
		return failure.New(errors.New("--taken-at requires --file"), "set --file FILE, or omit --taken-at")
	case f.digest != "" && (f.snapshot == "" || f.snapshot == backup.PreUpgradeAlias):
		return failure.New(errors.New("--sha256 requires --snapshot"), "set --snapshot NAME")
	}
	if _, ok := backup.ParseName(f.snapshot); f.snapshot != "" && f.snapshot != backup.PreUpgradeAlias && !ok {
		return failure.New(fmt.Errorf("invalid snapshot name %q; expected a name such as etcd-20261129T100000Z.snapshot.age", f.snapshot), "run 'ichor backup list' to see the snapshots")
	}
	return nil
}

func (f *restoreOpFlags) request() runop.RestoreRequest {
	return runop.RestoreRequest{
		Snapshot: schema.SnapshotRef{Name: f.snapshot, SHA256: f.digest},
		Without:  f.without, LocalDataLoss: f.localDataLoss, PlainRevision: !f.bump, AcceptUnlisted: f.acceptUnlisted, AcceptOlder: f.acceptOlder,
		Target: f.target, AcceptNoCopy: f.acceptNoCopy,
	}
}

func (r *runOpRun) restoreSources() submit.RestoreSources {
	f := r.f.restore
	sources := submit.RestoreSources{
		CredentialsFile: f.keyFile, BackupRoot: f.backupRoot, SkipFetch: f.noFetch, SkipObserve: f.noLook,
		RecoverFlags: r.recoverFlags(), Progress: r.progress, File: r.file,
	}
	sources.SpoolDir, _ = spoolDir(f.spool) // Without one, the plan says that the snapshot was not inspected.
	if r.interactive && r.f.confirm == "" && !r.f.dryRun {
		sources.Choose = r.chooseSnapshot
	}
	return sources
}

// openFile validates --file, if it is set.
func (r *runOpRun) openFile() (err error) {
	f := r.f.restore
	switch {
	case f == nil || f.file.path == "":
		return nil
	case r.f.print:
		return failure.New(errors.New("--print cannot be combined with --file, because it uploads nothing"),
			"upload the file with 'ichor backup put', then use --snapshot")
	}
	r.file, err = r.snapshotFile(f.file, f.spool)
	return err
}

// uploadFile stores --file. It runs after signing, so that a refusal leaves the bucket unchanged.
func (r *runOpRun) uploadFile(ctx context.Context) error {
	if r.file == nil {
		return nil
	}
	result, err := r.file.Upload(ctx)
	if err != nil {
		return failure.New(r.scrubber.Error(fmt.Errorf("%w; the operation was not submitted", err)), "run the command again; --s3-credentials sets keys that can write")
	}
	fmt.Fprintln(r.out, r.clean(result))
	return nil
}

// recoverFlags are those with which 'ichor restore --recover-cluster' reaches what this command reaches.
func (r *runOpRun) recoverFlags() string {
	fleet := "CHECKOUT"
	if dir := r.workspace.Dir(); dir != "" {
		fleet = remedy.Quote(dir)
	}
	text := "--fleet " + fleet + r.f.state.typed() + typedBackupRoot(r.f.restore.backupRoot)
	if scale := r.f.restore.timeScale; scale != 1 {
		text += " --time-scale " + strconv.FormatFloat(scale, 'g', -1, 64)
	}
	return text
}

// askLocalDataLoss has it typed that what pods keep on control planes may be lost.
func (a *app) askLocalDataLoss(ctx context.Context, outcome string) error {
	fmt.Fprint(a.err, "The local data of pods on the wiped control planes will be erased, as listed above.\nType accepted to continue: ")
	answer, err := a.readLine(ctx)
	if err != nil && !errors.Is(err, io.EOF) {
		return failure.New(fmt.Errorf("%s: %w", outcome, err), "")
	}
	if answer != "accepted" {
		return failure.Refuse(errors.New("local data loss was not accepted; "+outcome), "move the data first; a restore cannot preserve it")
	}
	return nil
}

// chooseSnapshot shows the newest snapshots and asks for one. Enter takes the first that is not pre-restore, which must exist.
func (r *runOpRun) chooseSnapshot(ctx context.Context, list []backup.Snapshot) (backup.Snapshot, error) {
	const most = 12
	preset := slices.IndexFunc(list, func(s backup.Snapshot) bool { return !s.PreRestore })
	shown := list[:min(len(list), max(most, preset+1))]
	table := screen.NewTable(r.err, "REVISION", "SIZE")
	fmt.Fprintln(table, "\tSNAPSHOT\tAGE\tSIZE\tREVISION\tDRILLED")
	for n, s := range shown {
		fmt.Fprintf(table, "%d\t%s\t%s\t%s\t%d\t%s\n", n+1, s.Name+snapshotLabel(s.PreRestore, s.PreUpgrade, s.Requested), snapshotAge(r.clock.Since(s.Time)), bytesize.Text(s.Size), s.Revision, drilledText(s.Drill))
	}
	if err := table.Flush(); err != nil {
		return backup.Snapshot{}, err
	}
	if more := len(list) - len(shown); more > 0 {
		fmt.Fprintf(r.err, "%d more not shown; see 'ichor backup list' and select one with --snapshot\n", more)
	}
	fmt.Fprintf(r.err, "Snapshot to restore [%d]: ", preset+1)
	answer, err := r.readLine(ctx)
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
