package main

import (
	"slices"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

// The commands in this file are run-op and op commands under the names that talosctl and kubectl
// users expect. They only rearrange arguments.

func (a *app) nodeAction(name, action string) *cobra.Command {
	return a.operationCommand(name, schema.OperationNode.Type(action))
}

func (a *app) nodeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "node",
		Aliases: []string{"machine"},
		Short:   "Inspect, reboot, shut down, upgrade, remove or reset a node",
		Long:    "describe, logs and pcap only read from the machine. The other commands show a plan, ask for\nconfirmation, and sign and push an operation for the agent.",
		Example: "  ichor node describe w-1\n  ichor node reboot w-1 --follow\n  ichor node remove w-1 --dry-run",
	}
	for _, action := range []string{schema.ActionReboot, schema.ActionShutdown, schema.ActionRemove, schema.ActionReclaim, schema.ActionUpgrade} {
		child := a.nodeAction(action, action)
		child.Use = action + " NODE"
		cmd.AddCommand(child)
	}
	cmd.AddCommand(a.nodeResetCommand(), a.restartServiceCommand())
	cmd.AddCommand(a.nodeLogsCommand(), a.nodeDescribeCommand(), a.nodePcapCommand())
	return cmd
}

// nodeActionWith returns a node command in which fill, rather than flags, sets the given options.
func (a *app) nodeActionWith(use, action string, fill func(*runop.Request, []string), options ...string) *cobra.Command {
	t := schema.OperationNode.Type(action)
	t.Options = slices.DeleteFunc(slices.Clone(t.Options), func(o schema.OperationOption) bool { return slices.Contains(options, o.Field) })
	cmd, f := a.newOperationCommand(action, t)
	cmd.Use = use
	cmd.PreRun = func(_ *cobra.Command, args []string) { fill(&f.request, args) }
	return cmd
}

func (a *app) nodeResetCommand() *cobra.Command {
	cmd := a.nodeActionWith("reset NODE", schema.ActionRemove, func(r *runop.Request, _ []string) { r.Then = "reboot" }, "then", "gone")
	cmd.Short = "Remove and wipe a machine, and reboot it into maintenance mode"
	cmd.Long = `Same as 'ichor node remove --then reboot'. You must type the machine's name. Afterwards, delete its
YAML and push. Once 'ichor status' no longer lists it, you can discover and approve it again.`
	return cmd
}

func (a *app) restartServiceCommand() *cobra.Command {
	cmd := a.nodeActionWith("restart-service NODE SERVICE", schema.ActionRestartService,
		func(r *runop.Request, args []string) { r.Target, r.Service = args[0], args[1] }, "service")
	cmd.Short, cmd.Args = "Restart a Talos service on a machine", cobra.ExactArgs(2)
	return cmd
}

func (a *app) etcdCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "etcd",
		Short:   "Defragment or repair etcd, transfer leadership or take a snapshot",
		Example: "  ichor etcd defrag --node cp-2\n  ichor etcd backup now hourly --follow",
	}
	backups := &cobra.Command{Use: "backup", Short: "Take a snapshot; see 'ichor backup' for stored snapshots"}
	backups.AddCommand(a.operationCommand("now", schema.OperationEtcdBackup.Type("")))
	cmd.AddCommand(backups, a.memberCommand("defrag", schema.ActionEtcdDefrag), a.memberCommand("forfeit-leadership", schema.ActionEtcdForfeit),
		a.memberCommand("disarm", schema.ActionEtcdDisarm), a.memberCommand("rejoin", schema.ActionEtcdRejoin))
	return cmd
}

// memberCommand takes its target from --node.
func (a *app) memberCommand(name, action string) *cobra.Command {
	cmd, f := a.newOperationCommand(name, schema.OperationNode.Type(action))
	cmd.Flags().StringVarP(&f.request.Target, "node", "n", "", "control plane to act on (required)")
	_ = cmd.MarkFlagRequired("node")
	_ = cmd.RegisterFlagCompletionFunc("node", cmd.ValidArgsFunction)
	cmd.Use, cmd.Args, cmd.ValidArgsFunction = name+" --node NODE", cobra.NoArgs, cobra.NoFileCompletions
	return cmd
}

func (a *app) operationsCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "operation", Short: "List, show, pause, resume or cancel operations"}
	get := a.opShowCommand()
	get.Use, get.Example = "get NAME", "  ichor operation get 20261129-reboot-w-1 --follow"
	list := a.opListCommand()
	list.Example = "  ichor operation list --all"
	cmd.AddCommand(get, list, a.operationCommand("pause", schema.OperationPause.Type("")), a.operationCommand("resume", schema.OperationResume.Type("")), a.operationCommand("cancel", schema.OperationCancel.Type("")))
	return cmd
}
