package opplan

import (
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// emptySpec returns a spec of the type with an empty body.
func emptySpec(typ schema.OperationType) schema.OperationSpec {
	spec := schema.OperationSpec{Kind: typ.Kind}
	body := reflect.ValueOf(&spec).Elem().FieldByNameFunc(func(name string) bool { return strings.EqualFold(name, typ.Body) })
	body.Set(reflect.New(body.Type().Elem()))
	if spec.Node != nil {
		spec.Node.Action = typ.Action
	}
	return spec
}

// For every activity and operation, the plan objects exactly if the agent does not go ahead, and
// only warns if the operation merely awaits its turn in the agent's own work, or is a cluster shutdown.
func TestActivities_AgentAndPlanAgree(t *testing.T) {
	data, err := os.ReadFile("../../engine/activity/testdata/conditions.yaml")
	require.NoError(t, err)
	var conditions []struct {
		Name  string
		State *clusterstate.State
	}
	require.NoError(t, yaml.Unmarshal(data, &conditions))
	cluster := core.Cluster{Object: &schema.TalosCluster{}}
	outcomes := map[string]bool{}
	for _, c := range conditions {
		c.State.Bootstrap = &clusterstate.BootstrapRecord{Done: time.Now()}
		for _, typ := range schema.OperationTypes() {
			if typ.Target == schema.TargetOperation {
				continue
			}
			spec := emptySpec(typ)
			plan := &description{cluster: cluster, state: c.State, spec: spec}
			plan.others()
			planned := "starts"
			if len(plan.plan.Blockers) > 0 {
				planned = "blocked"
			} else if strings.Contains(strings.Join(plan.plan.Warnings, "\n"), "queued") {
				planned = "queued"
			}

			d := steps.NewDecision(&core.Input{Cluster: cluster, State: c.State, Operations: &core.Operations{}})
			d.Wanted = []string{"cp-1"}
			op := &clusterstate.OperationState{Name: "new", Digest: "new", Kind: string(typ.Kind), Action: typ.Action, Phase: clusterstate.OperationPending}
			d.Next.Operations = append(d.Next.Operations, op)
			decided := "starts"
			switch why := display.Text(ops.MayNotStart(d, op, spec)); {
			case typ.Kind == schema.OperationCARotation && ops.NewSituation(d, op, spec).CheckIdle() != diag.None:
				decided = "blocked"
			case d.In.QueuedOperation() != "" && (!core.IsOperationLock(d.Next.Lock) || typ.Kind == schema.OperationShutdown):
				decided = "queued"
			case why != "":
				decided = "blocked"
			}
			require.Equal(t, decided, planned, "%s during: %s", ops.KindName(spec), c.Name)
			outcomes[decided] = true
		}
	}
	require.Len(t, outcomes, 3)
}
