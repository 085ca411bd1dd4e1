package restorecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/operationcmd"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

const (
	RecoverOnlyFlags = "Flags for --recover-cluster:"
	LiveOnlyFlags    = "Flags for --live:"
)

// recoverOnly lists the flags that --live rejects.
var recoverOnly = []string{"wipe", "from-survivor", "control-plane", "trust-maintenance-network", "start-over", "min-revision", "work", "bundle", "from", "s3-endpoint", "s3-region", "s3-ca", "s3-addressing"}

// liveRestore is `ichor restore --live`: run-op etcd-restore under the name that a person looks for, which is followed to its end. Its flags
// are those of run-op; where restore has one of the same name, that one's value is taken over.
type liveRestore struct {
	cmd       *cobra.Command
	flags     *operationcmd.RunOpFlags
	isDefault func(flag string) bool
}

// addLive adds to restore the flags that --live takes and --recover-cluster doesn't.
func addLive(a *cli.App, restore *cobra.Command) *liveRestore {
	l := &liveRestore{cmd: &cobra.Command{}, flags: &operationcmd.RunOpFlags{}, isDefault: a.IsDefault}
	l.flags.Add(l.cmd)
	l.flags.AddOptions(l.cmd, schema.OperationEtcdRestore.Type(""))
	l.cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if restore.Flags().Lookup(flag.Name) == nil {
			added := *flag
			restore.Flags().AddFlag(&added)
			_ = restore.Flags().SetAnnotation(flag.Name, cli.GroupNote, []string{LiveOnlyFlags})
		}
	})
	for _, name := range recoverOnly {
		_ = restore.Flags().SetAnnotation(name, cli.GroupNote, []string{RecoverOnlyFlags})
	}
	return l
}

// only says whether a flag belongs to --live alone.
func (l *liveRestore) only(restore *cobra.Command, name string) bool {
	mine, both := l.cmd.Flags().Lookup(name), restore.Flags().Lookup(name)
	return mine != nil && both != nil && mine.Value == both.Value
}

// refuseLive refuses what only --live takes.
func (l *liveRestore) refuseLive(restore *cobra.Command) error {
	return l.refuse(restore, func(name string) bool { return l.only(restore, name) }, "--live")
}

// refuse refuses the first flag given on the command line that belongs to the other restore. One that the environment gives is for whoever
// needs it.
func (l *liveRestore) refuse(restore *cobra.Command, belongs func(name string) bool, to string) error {
	var wrong string
	restore.Flags().Visit(func(flag *pflag.Flag) {
		if wrong == "" && belongs(flag.Name) && !l.isDefault(flag.Name) {
			wrong = flag.Name
		}
	})
	if wrong == "" {
		return nil
	}
	return failure.New(fmt.Errorf("--%s requires %s", wrong, to), "omit it; docs/restore.md explains the two kinds "+
		"of restore")
}

// run takes the flags over and runs the operation.
func restoreLive(ctx context.Context, a *cli.App, restore *cobra.Command, l *liveRestore) error {
	if err := l.refuse(restore, func(name string) bool { return slices.Contains(recoverOnly, name) }, "--recover-cluster"); err != nil {
		return err
	}
	var failed error
	restore.Flags().Visit(func(flag *pflag.Flag) {
		mine := l.cmd.Flags().Lookup(flag.Name)
		if mine == nil || mine.Value == flag.Value || failed != nil {
			return
		}
		if list, ok := flag.Value.(pflag.SliceValue); ok {
			failed = mine.Value.(pflag.SliceValue).Replace(list.GetSlice())
		} else {
			failed = mine.Value.Set(flag.Value.String())
		}
	})
	if failed != nil {
		return failure.New(failed, "")
	}
	if err := a.UseDefaultBackupRoot(l.cmd); err != nil {
		return err
	}
	f := l.flags
	given := restore.Flags()
	if given.Changed("fleet") && !given.Changed("repo") {
		f.Workspace.Repo = given.Lookup("fleet").Value.String()
	}
	if f.Restore.Snapshot == "latest" {
		f.Restore.Snapshot = ""
	}
	f.Request.Kind, f.Request.Target = schema.OperationEtcdRestore, given.Lookup("backup").Value.String()
	ends := f.NoPush || f.Print || f.DryRun
	if !given.Changed("follow") {
		f.Follow.Follow = !ends
	}
	if f.Follow.Follow && !ends && f.State.URL == "" && f.Follow.Agent == "" {
		return failure.New(errors.New("following the restore requires --state or --agent"),
			f.FollowHint()+"; use --follow=false to submit without waiting")
	}
	return operationcmd.RunOp(ctx, a, f)
}
