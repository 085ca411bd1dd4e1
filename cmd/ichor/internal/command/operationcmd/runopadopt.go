package operationcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/command/applycmd"
	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
)

// showAdoptedSettings lists what an adoption changes. The running config may be the last copy of a setting.
func (r *RunOpRun) showAdoptedSettings(ctx context.Context) {
	spec := r.Draft.Operation.Spec
	if !spec.Kind.IsAdoption() {
		return
	}
	to := r.Out
	if r.Flags.Print || r.Flags.output == "json" {
		to = r.Err
	}
	cluster, err := r.compareWithMachines(ctx)
	if err != nil {
		fmt.Fprintf(to, "Settings that change: unknown, because %s\n", r.Clean(r.Scrubber.Text(err.Error())))
		return
	}
	if spec.Kind == schema.OperationAdopt {
		cluster.Machines = slices.DeleteFunc(slices.Clone(cluster.Machines), func(m plan.Machine) bool { return m.Name != spec.Adopt.MachineRef.Name })
	}
	lines := cluster.AdoptedSettings()
	if len(lines) == 0 {
		fmt.Fprintln(to, "Settings that change: none")
	}
	r.list(to, "Settings that change:", lines, false)
}

// compareWithMachines returns the live plan of this command's own run, or else one of the fleet that the operation is for.
func (r *RunOpRun) compareWithMachines(ctx context.Context) (plan.Cluster, error) {
	if r.planned != nil {
		return r.planned.Cluster(), nil
	}
	if r.Flags.Workspace.Offline {
		return plan.Cluster{}, errors.New("--offline is set")
	}
	if len(r.Flags.State.Identities) == 0 {
		return plan.Cluster{}, errors.New("--age-identity is not set")
	}
	flags, err := applyFlags(r.App, r.ownRun())
	if err != nil {
		return plan.Cluster{}, err
	}
	fleet := r.workspace.Fleet
	report, err := applycmd.ApplyHost{App: r.App, Flags: flags}.Plan(ctx, foreground.PlanRequest{Cluster: fleet.Cluster(r.Draft.Target.Cluster.Name()), Fleet: fleet})
	if err != nil {
		return plan.Cluster{}, fmt.Errorf("the live plan failed: %w", err)
	}
	if len(report.Clusters) == 0 || len(report.Clusters[0].Machines) == 0 {
		return plan.Cluster{}, errors.New("the live plan has no machines")
	}
	return report.Clusters[0], nil
}
