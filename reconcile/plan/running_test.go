package plan_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// runningNodes are observations by machine.
type runningNodes map[string]talos.Observation

func (n runningNodes) Observe(_ context.Context, target talos.Target) talos.Observation {
	return n[target.Name]
}
func (runningNodes) DryRun(context.Context, talos.Target, string, []byte, bool) error { return nil }
func (runningNodes) Close() error                                                     { return nil }

// running returns machines that another state has configured from the repository.
func (r *repository) running() runningNodes {
	fleet, _ := r.fleet()
	comparer := compare.New(fleet, fleet.Cluster("prod"), r.bundle, r.identities, "lost")
	nodes := runningNodes{}
	for _, m := range fleet.Machines {
		rendered, err := comparer.Render(m, nil, true)
		require.NoError(r.t, err)
		nodes[m.Metadata.Name] = talos.Observation{Mode: talos.ModeConfigured, UUID: m.Spec.UUID, TalosVersion: "v1.13.6",
			Active: rendered.Config, ActiveDigest: rendered.Digest}
	}
	return nodes
}

func (r *repository) plannedWithoutState(nodes runningNodes) *plan.Report {
	fleet, _ := r.fleet()
	configs, err := validate.RenderConfigs(fleet, r.identities)
	require.NoError(r.t, err)
	report, err := plan.Of(r.t.Context(), plan.Change{Proposed: fleet, Findings: configs.Findings}, plan.Options{Now: time.Now(), Identities: r.identities,
		Look: &plan.Look{Nodes: func(*secretbundle.Bundle) plan.Nodes { return nodes }}})
	require.NoError(r.t, err)
	return report
}

func TestPlan_NewStateAcceptsWhatAlreadyRuns(t *testing.T) {
	base := newRepository(t)
	for patch, harmful := range map[string]bool{
		`registries: {mirrors: {example.com: {endpoints: ["https://robot:a8f7d6e5c4b3a291@example.com"]}}}`: false,
		`kubelet: {extraArgs: {--v: "2"}}`: true,
	} {
		r := base.copy()
		r.spec("  patches: {all: [{inline: {machine: {" + patch + "}}}]}\n")
		report := r.plannedWithoutState(r.running())
		require.False(t, report.Refused, patch)
		require.NotEmpty(t, report.Findings, patch)
		require.Equal(t, harmful, r.plannedWithoutState(base.running()).Refused, patch)
		require.True(t, r.plannedWithoutState(nil).Refused, patch)
	}
}

func TestPlan_NewStateRefusesWhatNoMachineRuns(t *testing.T) {
	r := newRepository(t)
	r.spec("  patches: {worker: [{inline: {machine: {kubelet: {extraArgs: {--v: '2'}}}}}]}\n")
	nodes := r.running()
	delete(nodes, "w-1")
	require.False(t, r.plannedWithoutState(nodes).Refused, "w-2 runs the patch")
	nodes["w-2"] = talos.Observation{Mode: talos.ModeMaintenance, UUID: nodes["w-2"].UUID, TalosVersion: "v1.13.6"}
	require.True(t, r.plannedWithoutState(nodes).Refused)
}

func TestAdoptedSettings_OmitRunningValues(t *testing.T) {
	outdated := newRepository(t)
	applied := outdated.copy()
	applied.seal("clusters/prod/private.age", "machine: {nodeAnnotations: {lost: canary7Qm2, replaced: canary8Rn3}}")
	applied.spec("  patches: {worker: [{file: private.age}]}\n")
	outdated.spec("  patches: {worker: [{inline: {machine: {nodeAnnotations: {replaced: plain}}}}]}\n")
	require.Equal(t, []string{"w-1, w-2: machine.nodeAnnotations.lost: unset", "w-1, w-2: machine.nodeAnnotations.replaced: plain"},
		outdated.plannedWithoutState(applied.running()).Clusters[0].AdoptedSettings())
}

func TestPlan_RemovedMachineIsNoPendingWork(t *testing.T) {
	r := newRepository(t)
	fleet, _ := r.fleet()
	nodes := r.running()
	state := &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Origin: clusterstate.OriginNew, Machines: map[string]*clusterstate.MachineState{}}
	for name, seen := range nodes {
		state.Machines[name] = &clusterstate.MachineState{UUID: seen.UUID, Managed: true, Removed: name == "w-2"}
	}
	delete(nodes, "w-2")
	look := &plan.Look{Mark: "lost", Nodes: func(*secretbundle.Bundle) plan.Nodes { return nodes },
		State: func(context.Context, string, *secretbundle.Bundle) (*clusterstate.State, error) { return state, nil }}
	report, err := plan.Of(t.Context(), plan.Change{Proposed: fleet}, plan.Options{Now: time.Now(), Identities: r.identities, Look: look})
	require.NoError(t, err)
	require.Equal(t, "nothing Removed", outcomes(report)["w-2"])
}
