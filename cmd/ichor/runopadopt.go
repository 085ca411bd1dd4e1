package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/operate/foreground"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
)

// showAdoptedSettings lists what an adoption changes. The running config may be the last copy of a setting.
func (r *runOpRun) showAdoptedSettings(ctx context.Context) {
	spec := r.Draft.Operation.Spec
	if !spec.Kind.IsAdoption() {
		return
	}
	to := r.out
	if r.f.print || r.f.output == "json" {
		to = r.err
	}
	cluster, err := r.compareWithMachines(ctx)
	if err != nil {
		fmt.Fprintf(to, "Settings that change: unknown, because %s\n", r.clean(r.scrubber.Text(err.Error())))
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
func (r *runOpRun) compareWithMachines(ctx context.Context) (plan.Cluster, error) {
	if r.planned != nil {
		return r.planned.Cluster(), nil
	}
	if r.f.workspace.Offline {
		return plan.Cluster{}, errors.New("--offline is set")
	}
	if len(r.f.state.identities) == 0 {
		return plan.Cluster{}, errors.New("--age-identity is not set")
	}
	flags, err := r.applyFlags(r.ownRun())
	if err != nil {
		return plan.Cluster{}, err
	}
	fleet := r.workspace.Fleet
	report, err := applyHost{r.app, flags}.Plan(ctx, foreground.PlanRequest{Cluster: fleet.Cluster(r.Draft.Target.Cluster.Name()), Fleet: fleet})
	if err != nil {
		return plan.Cluster{}, fmt.Errorf("the live plan failed: %w", err)
	}
	if len(report.Clusters) == 0 || len(report.Clusters[0].Machines) == 0 {
		return plan.Cluster{}, errors.New("the live plan has no machines")
	}
	return report.Clusters[0], nil
}
