package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/schema"
)

const (
	recoverOnlyFlags = "Flags for --recover-cluster:"
	liveOnlyFlags    = "Flags for --live:"
)

// recoverOnly lists the flags that --live rejects.
var recoverOnly = []string{"wipe", "from-survivor", "control-plane", "trust-maintenance-network", "start-over", "min-revision", "work", "bundle", "from", "s3-endpoint", "s3-region", "s3-ca", "s3-addressing"}

// liveRestore is `ichor restore --live`: run-op etcd-restore under the name that a person looks for, which is followed to its end. Its flags
// are those of run-op; where restore has one of the same name, that one's value is taken over.
type liveRestore struct {
	cmd       *cobra.Command
	flags     *runOpFlags
	isDefault func(flag string) bool
}

// addLive adds to restore the flags that --live takes and --recover-cluster doesn't.
func (a *app) addLive(restore *cobra.Command) *liveRestore {
	l := &liveRestore{cmd: &cobra.Command{}, flags: &runOpFlags{}, isDefault: a.isDefault}
	l.flags.add(l.cmd)
	l.flags.addOptions(l.cmd, schema.OperationEtcdRestore.Type(""))
	l.cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if restore.Flags().Lookup(flag.Name) == nil {
			added := *flag
			restore.Flags().AddFlag(&added)
			_ = restore.Flags().SetAnnotation(flag.Name, groupNote, []string{liveOnlyFlags})
		}
	})
	for _, name := range recoverOnly {
		_ = restore.Flags().SetAnnotation(name, groupNote, []string{recoverOnlyFlags})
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
func (a *app) restoreLive(ctx context.Context, restore *cobra.Command, l *liveRestore) error {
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
	if err := a.useDefaultBackupRoot(l.cmd); err != nil {
		return err
	}
	f := l.flags
	given := restore.Flags()
	if given.Changed("fleet") && !given.Changed("repo") {
		f.workspace.Repo = given.Lookup("fleet").Value.String()
	}
	if f.restore.snapshot == "latest" {
		f.restore.snapshot = ""
	}
	f.request.Kind, f.request.Target = schema.OperationEtcdRestore, given.Lookup("backup").Value.String()
	ends := f.noPush || f.print || f.dryRun
	if !given.Changed("follow") {
		f.follow.follow = !ends
	}
	if f.follow.follow && !ends && f.state.url == "" && f.follow.agent == "" {
		return failure.New(errors.New("following the restore requires --state or --agent"),
			f.followHint()+"; use --follow=false to submit without waiting")
	}
	return a.runOp(ctx, f)
}
