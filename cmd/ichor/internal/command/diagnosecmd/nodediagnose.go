package diagnosecmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/cmd/ichor/internal/operate/diagnose"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/talos/secretbundle"
)

// nodeFlags select a machine for the commands that only read from it.
type nodeFlags struct {
	fleet, cluster string
	state          cli.StateFlags
	// paths returns the saved directories of the fleet, which are known once the command runs.
	paths func() []string
}

func addNodeFlags(a *cli.App, cmd *cobra.Command, f *nodeFlags) {
	f.paths = func() []string { return a.Paths }
	flags := cmd.Flags()
	flags.StringVar(&f.fleet, "fleet", ".", "checkout of the fleet repository")
	flags.StringVar(&f.cluster, "cluster", "", "the cluster, if several have a machine with this name")
	f.state.Add(cmd)
	cmd.ValidArgsFunction = a.CompleteMachines(&cli.WorkspaceFlags{}, false)
}

// withNode connects to a machine for the duration of use.
func (f *nodeFlags) withNode(ctx context.Context, name string, role secretbundle.Role, use func(*diagnose.Node) error) error {
	fleet, machine, err := cli.LoadMachine(f.fleet, f.cluster, name, f.paths())
	if err != nil && !access.Declares(fleet, f.cluster, name) {
		applied, _, unread := revealApplied(ctx, &f.state, f.fleet, f.paths(), fleet, f.cluster, name)
		if unread != nil {
			return failure.New(err, unread.Error())
		}
		if applied != nil {
			fleet = applied
			machine, err = access.FindMachine(fleet, f.cluster, name)
		}
	}
	if err != nil {
		return err
	}
	if err := access.CheckProxy(ctx, fleet); err != nil {
		return err
	}
	cluster, err := diagnose.Open(fleet, machine.Spec.ClusterRef.Name, f.state.Identities)
	if err != nil {
		return err
	}
	defer cluster.Close()
	node, err := cluster.Connect(ctx, machine, role)
	if err != nil {
		return err
	}
	defer node.Close()
	return cluster.Scrubber.Error(use(node))
}

func checkTail(tail int) error {
	if tail < -1 {
		return failure.New(fmt.Errorf("--tail %d is invalid", tail), "use a number of lines, or -1 for all")
	}
	return nil
}

func NodeLogsCommand(a *cli.App) *cobra.Command {
	var f nodeFlags
	var options diagnose.LogOptions
	cmd := &cobra.Command{
		Use:   "logs MACHINE [SERVICE|kernel]",
		Short: "Print the log of a service, a static pod or the kernel",
		Long: `SERVICE is a Talos service such as etcd or kubelet, or a container such as kube-apiserver. Without
it, the log of the failing component is printed, or the kernel log if none fails.

It needs no agent, state or Kubernetes API. With --state, it also finds a machine that only the applied
commit declares. The cluster's secrets are hidden.`,
		Example: "  ichor node logs cp-1\n  ichor node logs cp-1 etcd --tail 50 --follow\n  ichor node logs cp-1 kube-apiserver --previous",
		Args:    cobra.RangeArgs(1, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkTail(options.Tail); err != nil {
				return err
			}
			if len(args) == 2 {
				options.Name = args[1]
			}
			return f.withNode(cmd.Context(), args[0], secretbundle.RoleReader, func(n *diagnose.Node) error {
				ctx, cancel := context.WithCancel(cmd.Context())
				defer cancel()
				var failed error
				err := n.Logs(ctx, options, func(line string) {
					if _, err := fmt.Fprintln(a.Data(), line); err != nil {
						failed = err
						cancel()
					}
				}, func(note string) { fmt.Fprintln(a.Err, note) })
				return errors.Join(failed, err)
			})
		},
	}
	addNodeFlags(a, cmd, &f)
	flags := cmd.Flags()
	flags.IntVar(&options.Tail, "tail", 200, "number of recent lines to print, or -1 for all")
	flags.BoolVarP(&options.Follow, "follow", "f", false, "keep printing new lines")
	flags.BoolVarP(&options.Previous, "previous", "p", false, "print the log of the container that exited last")
	return cmd
}

func NodeDescribeCommand(a *cli.App) *cobra.Command {
	var f nodeFlags
	var output string
	cmd := &cobra.Command{
		Use:   "describe MACHINE",
		Short: "Show a machine's services, static pods, Node conditions and disks",
		Long: `Shows what is failing, followed by services, static pods, etcd, Node conditions, disks, volumes,
interfaces and extensions. Parts that cannot be read are listed as unavailable.

It needs no agent or state. Only the Node's conditions come from the Kubernetes API.`,
		Example: "  ichor node describe w-1\n  ichor node describe w-1 -o json",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return f.withNode(cmd.Context(), args[0], secretbundle.RoleReader, func(n *diagnose.Node) error {
				description, err := n.Describe(cmd.Context())
				if err != nil {
					return err
				}
				if output == "json" {
					return status.WriteJSON(a.Out, description)
				}
				return description.WriteText(a.Out)
			})
		},
	}
	addNodeFlags(a, cmd, &f)
	cli.AddOutput(cmd.Flags(), &output, "text", "json")
	return cmd
}
