package operationcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/command/diagnosecmd"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/problem/spelling"
	"ichor.maesh.dev/schema"
)

// The commands in this file create operations under the names of package spelling. They only
// rearrange the arguments of run-op.

// addOperations adds the commands whose spelling starts with the parent's name.
func addOperations(a *cli.App, parent *cobra.Command) *cobra.Command {
	for _, t := range schema.OperationTypes() {
		switch name, is := strings.CutPrefix(spelling.Of(t), parent.Name()+" "); {
		case !is:
		case t.Action == schema.ActionRestartService:
			parent.AddCommand(restartServiceCommand(a, name, t))
		case t.Target == schema.TargetCluster:
			parent.AddCommand(wholeClusterCommand(a, name, t))
		default:
			parent.AddCommand(operationCommand(a, name, t))
		}
	}
	return parent
}

func ClusterCommand(a *cli.App) *cobra.Command {
	return addOperations(a, &cobra.Command{
		Use:     "cluster",
		Short:   "Shut down, adopt or bootstrap a cluster, or rotate a CA",
		Long:    "Each command shows a plan, asks for confirmation, and signs and pushes an operation for the agent.",
		Example: "  ichor cluster shutdown prod --dry-run\n  ichor cluster rotate-ca prod --follow",
	})
}

// wholeClusterCommand takes the cluster as its argument, or from --cluster.
func wholeClusterCommand(a *cli.App, name string, t schema.OperationType) *cobra.Command {
	cmd, f := newOperationCommand(a, name, t)
	cmd.Use, cmd.Args = name+" [CLUSTER]", cobra.MaximumNArgs(1)
	cmd.ValidArgsFunction = nil // It gets the completion of clusters.
	cmd.Flags().Lookup("cluster").Usage = "the cluster, instead of the argument"
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			if f.Request.Cluster != "" && f.Request.Cluster != args[0] {
				return failure.New(fmt.Errorf("the argument is %s, but --cluster or ICHOR_CLUSTER is %s", args[0], f.Request.Cluster), "name the cluster once")
			}
			f.Request.Cluster = args[0]
		}
		return RunOp(cmd.Context(), a, f)
	}
	return cmd
}

func NodeCommand(a *cli.App) *cobra.Command {
	cmd := addOperations(a, &cobra.Command{
		Use:        "node",
		SuggestFor: []string{"machine", "machines"},
		Short:      "Inspect, reboot, shut down, upgrade or remove a machine",
		Long:       "describe, logs and pcap only read from the machine. The other commands show a plan, ask for\nconfirmation, and sign and push an operation for the agent.",
		Example:    "  ichor node describe w-1\n  ichor node reboot w-1 --follow\n  ichor node remove w-1 --dry-run",
	})
	cmd.AddCommand(diagnosecmd.NodeLogsCommand(a), diagnosecmd.NodeDescribeCommand(a), diagnosecmd.NodePcapCommand(a))
	return cmd
}

// restartServiceCommand takes the service as its second argument, and not from a flag.
func restartServiceCommand(a *cli.App, name string, t schema.OperationType) *cobra.Command {
	t.Options = slices.DeleteFunc(slices.Clone(t.Options), func(o schema.OperationOption) bool { return o.Field == "service" })
	cmd, f := newOperationCommand(a, name, t)
	cmd.Use = name + " MACHINE SERVICE"
	cmd.Short = "Restart a Talos service on a machine"
	cmd.Args = cobra.ExactArgs(2)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		f.Request.Target = args[0]
		f.Request.Service = args[1]
		return RunOp(cmd.Context(), a, f)
	}
	return cmd
}

func EtcdCommand(a *cli.App) *cobra.Command {
	return addOperations(a, &cobra.Command{
		Use:     "etcd",
		Short:   "Defragment or repair etcd, or transfer its leadership",
		Example: "  ichor etcd defrag cp-2 --follow",
	})
}

func OperationsCommand(a *cli.App) *cobra.Command {
	cmd := addOperations(a, &cobra.Command{
		Use:   "operation",
		Short: "List, pause, resume, cancel, sign or verify operations",
		Long: `An operation is a TalosOperation file with an SSH signature, in the format of 'ssh-keygen -Y sign'.
The commands under cluster, node, etcd and backup create, sign and push one in a single step.`,
	})
	cmd.AddCommand(opShowCommand(a), opListCommand(a), opSignCommand(a), opVerifyCommand(a), opRightsCommand(a))
	return cmd
}
