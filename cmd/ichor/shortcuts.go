package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/internal/text/spelling"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

// The commands in this file create operations under the names of package spelling. They only
// rearrange the arguments of run-op.

// hidden keeps a released spelling working without listing it.
func hidden(name string, cmd *cobra.Command) *cobra.Command {
	_, arguments, _ := strings.Cut(cmd.Use, " ")
	cmd.Use, cmd.Hidden = strings.TrimSpace(name+" "+arguments), true
	return cmd
}

// addOperations adds the commands whose spelling starts with the parent's name.
func (a *app) addOperations(parent *cobra.Command) *cobra.Command {
	for _, t := range schema.OperationTypes() {
		switch name, is := strings.CutPrefix(spelling.Of(t), parent.Name()+" "); {
		case !is:
		case t.Action == schema.ActionRestartService:
			parent.AddCommand(a.restartServiceCommand())
		case t.Target == schema.TargetCluster:
			parent.AddCommand(a.wholeClusterCommand(name, t))
		case parent.Name() == "etcd":
			parent.AddCommand(a.memberCommand(name, t))
		default:
			parent.AddCommand(a.operationCommand(name, t))
		}
	}
	return parent
}

func (a *app) clusterCommand() *cobra.Command {
	return a.addOperations(&cobra.Command{
		Use:     "cluster",
		Short:   "Shut down, adopt or bootstrap a cluster, or rotate a CA",
		Long:    "Each command shows a plan, asks for confirmation, and signs and pushes an operation for the agent.",
		Example: "  ichor cluster shutdown prod --dry-run\n  ichor cluster rotate-ca prod --follow",
	})
}

// wholeClusterCommand takes the cluster as its argument, or from --cluster.
func (a *app) wholeClusterCommand(name string, t schema.OperationType) *cobra.Command {
	cmd, f := a.newOperationCommand(name, t)
	cmd.Use, cmd.Args = name+" [CLUSTER]", cobra.MaximumNArgs(1)
	cmd.ValidArgsFunction = nil // It gets the completion of clusters.
	cmd.Flags().Lookup("cluster").Hidden = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			if f.request.Cluster != "" && f.request.Cluster != args[0] {
				return usageError(fmt.Errorf("the argument is %s, but --cluster or ICHOR_CLUSTER is %s", args[0], f.request.Cluster), "name the cluster once")
			}
			f.request.Cluster = args[0]
		}
		return a.runOp(cmd.Context(), f)
	}
	return cmd
}

func (a *app) nodeCommand() *cobra.Command {
	cmd := a.addOperations(&cobra.Command{
		Use:     "node",
		Short:   "Inspect, reboot, shut down, upgrade or remove a machine",
		Long:    "describe, logs and pcap only read from the machine. The other commands show a plan, ask for\nconfirmation, and sign and push an operation for the agent.",
		Example: "  ichor node describe w-1\n  ichor node reboot w-1 --follow\n  ichor node remove w-1 --dry-run",
	})
	cmd.AddCommand(a.nodeLogsCommand(), a.nodeDescribeCommand(), a.nodePcapCommand(), hidden("reset", a.nodeResetCommand()))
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
	cmd := a.nodeActionWith("reset MACHINE", schema.ActionRemove, func(r *runop.Request, _ []string) { r.Then = "reboot" }, "then", "gone")
	cmd.Short = "Remove and wipe a machine, and reboot it into maintenance mode"
	cmd.Long = "This is an earlier name of 'ichor node remove --then reboot'."
	return cmd
}

func (a *app) restartServiceCommand() *cobra.Command {
	cmd := a.nodeActionWith("restart-service MACHINE SERVICE", schema.ActionRestartService,
		func(r *runop.Request, args []string) { r.Target, r.Service = args[0], args[1] }, "service")
	cmd.Short, cmd.Args = "Restart a Talos service on a machine", cobra.ExactArgs(2)
	return cmd
}

func (a *app) etcdCommand() *cobra.Command {
	cmd := a.addOperations(&cobra.Command{
		Use:     "etcd",
		Short:   "Defragment or repair etcd, or transfer its leadership",
		Example: "  ichor etcd defrag cp-2 --follow",
	})
	backups := &cobra.Command{Use: "backup", Short: "Take a snapshot", Hidden: true}
	backups.AddCommand(a.backupNowCommand())
	cmd.AddCommand(backups)
	return cmd
}

// memberCommand takes its target as the argument, or from --node.
func (a *app) memberCommand(name string, t schema.OperationType) *cobra.Command {
	cmd, f := a.newOperationCommand(name, t)
	cmd.Flags().StringVarP(&f.request.Target, "node", "n", "", "control plane to act on")
	cmd.Flags().Lookup("node").Hidden = true
	_ = cmd.RegisterFlagCompletionFunc("node", cmd.ValidArgsFunction)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if cmd.Flags().Changed("node") {
			return cobra.NoArgs(cmd, args)
		}
		return cobra.MaximumNArgs(1)(cmd, args)
	}
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error { // ICHOR_NODE is known only now.
		if len(args) == 0 && f.request.Target == "" {
			return usageError(errors.New("the machine is required"), "name a control plane, as in '"+cmd.CommandPath()+" cp-1'")
		}
		return nil
	}
	return cmd
}

func (a *app) operationsCommand() *cobra.Command {
	cmd := a.addOperations(&cobra.Command{
		Use:   "operation",
		Short: "List, pause, resume, cancel, sign or verify operations",
		Long: `An operation is a TalosOperation file with an SSH signature, in the format of 'ssh-keygen -Y sign'.
The commands under cluster, node, etcd and backup create, sign and push one in a single step.`,
	})
	get := a.opShowCommand()
	get.Use = "get NAME"
	cmd.AddCommand(get, a.opListCommand(), a.opSignCommand(), a.opVerifyCommand(), a.opRightsCommand(), hidden("show", a.opShowCommand()))
	return cmd
}
