package runop_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func draftShutdown(t *testing.T, tree fstest.MapFS, state *clusterstate.State) *runop.Draft {
	t.Helper()
	r := request(schema.OperationShutdown, "", "", of("prod"))
	r.Confirm = "prod"
	draft, err := write(load(t, tree), r, func(o *runop.Options) { o.State = state })
	require.NoError(t, err)
	return draft
}

func TestShutdown_Plan(t *testing.T) {
	state := &clusterstate.State{AgentOn: "cp-2", Machines: map[string]*clusterstate.MachineState{
		"w-1":     {Managed: true, UUID: uuid(4), Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "Unreachable"})},
		"w-9":     {Managed: true, UUID: uuid(9), Role: "worker"}, // No longer in Git.
		"removed": {Managed: true, UUID: uuid(10), Removed: true},
	}}
	draft := draftShutdown(t, files(), state)
	plan := opplan.DescribeOperation(draft.Target.Cluster, state, draft.Operation)
	require.Empty(t, plan.Blockers)
	require.Equal(t, []string{"prod", "ichor-override@prod"}, []string{plan.Confirm, plan.Namespace})
	require.Regexp(t, "(?s)hourly takes a snapshot.*workers shut down: w-1, w-2, w-9\n.*leader last: cp-1, cp-3\ncp-2, which runs the agent", strings.Join(plan.Steps, "\n"))
	require.Contains(t, strings.Join(plan.Warnings, "\n"), "w-1 was last seen as Unreachable")

	require.Contains(t, strings.Join(plan.Steps, "\n"), "takes at most 24m")

	blockers := func(draft *runop.Draft) string {
		return strings.Join(opplan.DescribeOperation(draft.Target.Cluster, state, draft.Operation).Blockers, "\n")
	}
	require.Contains(t, blockers(draftShutdown(t, files(), nil)), "differ from the cluster's in w-9;")

	state.Operations = []*clusterstate.OperationState{{Name: "off", Kind: "shutdown", Phase: clusterstate.OperationShutDown, Shutdown: &clusterstate.ClusterShutdown{}}}
	reboot, err := write(load(t, files()), node(schema.ActionReboot, "w-1", of("prod")))
	require.NoError(t, err)
	require.Contains(t, blockers(reboot), "the cluster is shut down by off")
	state.Operations[0].Step = clusterstate.ShutdownReturning
	require.Contains(t, blockers(reboot), "to repair one, first cancel it with 'ichor operation cancel off --cluster prod'")
	require.Empty(t, runop.StateBlockers(reboot, state, "minio.storage.svc:9000"))
}

func TestShutdown_StateInside(t *testing.T) {
	draft, hosted := draftShutdown(t, files(), nil), &clusterstate.State{AgentOn: "cp-1"}
	require.NotEmpty(t, runop.StateBlockers(draft, nil, draft.Target.Cluster.Machine("w-1").Spec.Host()+":9000"))
	require.NotEmpty(t, runop.StateBlockers(draft, hosted, "minio.storage.svc:9000"))
	require.Empty(t, runop.StateBlockers(draft, nil, "minio.storage.svc:9000"), "a service of the agent's own, other cluster")
	require.Empty(t, runop.StateBlockers(draft, hosted, "s3.example.com"))
	require.Empty(t, runop.StateBlockers(draft, hosted, ""))
}

func TestShutdown_FitsAnyClusterSize(t *testing.T) {
	for _, size := range []int{100, 101} {
		tree := files()
		for n := 6; n <= size; n++ {
			name := fmt.Sprintf("%s-%03d", strings.Repeat("w", 59), n)
			tree["prod/"+name+".yaml"] = &fstest.MapFile{Data: []byte(machineYAML("prod", name, "worker", uuid(100+n)))}
		}
		draft := draftShutdown(t, tree, nil)
		require.Equal(t, size > 100, draft.Operation.Spec.Shutdown.Digest != "")
		require.Empty(t, opplan.DescribeOperation(draft.Target.Cluster, nil, draft.Operation).Blockers)
		smaller := draftShutdown(t, files(), nil).Target.Cluster
		require.NotEmpty(t, opplan.DescribeOperation(smaller, nil, draft.Operation).Blockers)
	}
}

func TestShutdown_Malformed(t *testing.T) {
	draft := draftShutdown(t, files(), nil)
	text := string(draft.Data)
	withoutMachines, _, _ := strings.Cut(text, "    machines:")
	for data, want := range map[string]string{
		withoutMachines: "either machines or digest",
		text + "    digest: " + strings.Repeat("a", 64) + "\n":      "either machines or digest",
		strings.Replace(text, "confirm: prod", "confirm: other", 1): "must match",
	} {
		_, refusal := operation.Read(draft.Path, []byte(data))
		require.NotNil(t, refusal)
		require.Contains(t, refusal.Message, want)
	}
}
