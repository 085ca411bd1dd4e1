package plan_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
)

const gatedRollout = `  rollout:
    reboots: automatic
    storage: {longhorn: {}}
    gates:
    - {name: up, resource: {apiVersion: v1, kind: Pod}, expr: self.up}
    - {name: down, resource: {apiVersion: v1, kind: Pod}, expr: '!self.up'}
`

func TestGates_OfflinePlanAssumesTheyPass(t *testing.T) {
	base := newRepository(t)
	base.spec(gatedRollout)
	r := base.copy()
	r.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7")
	cluster := r.planned(base, nil).Clusters[0]
	require.Equal(t, 5, cluster.Counts.Upgraded)
	require.Contains(t, strings.Join(cluster.Notes, "\n"), "waits for the health gates (up, down, storage/longhorn)")
}

func TestGates_OperationPlanNamesThem(t *testing.T) {
	r := newRepository(t)
	r.spec(gatedRollout)
	fleet, _ := r.fleet()
	for _, action := range []string{"reboot", "shutdown", "upgrade", "remove"} {
		op := &schema.TalosOperation{Spec: schema.OperationSpec{Kind: schema.OperationNode, Node: &schema.NodeOperation{Action: action, MachineRef: schema.MachineRef{Name: "w-1"}}}}
		cluster := forecast.ClusterOf(fleet, "prod", "")
		text := strings.Join(opplan.DescribeOperation(cluster, nil, op).Steps, "\n")
		require.Contains(t, text, "health gates (up, down, storage/longhorn)", action)
		require.Equal(t, action == "remove", strings.Contains(text, "Longhorn moves"), action)
		op.Spec.Node.SkipGates = true
		require.Contains(t, strings.Join(opplan.DescribeOperation(cluster, nil, op).Warnings, "\n"), "gates are skipped", action)
	}
}

// silentNodes are machines that do not respond.
type silentNodes struct{ plan.Nodes }

func (silentNodes) Observe(context.Context, talos.Target) talos.Observation {
	return talos.Observation{}
}
func (silentNodes) Close() error { return nil }

func TestGates_LivePlanEvaluatesThem(t *testing.T) {
	r := newRepository(t)
	r.spec(gatedRollout)
	fleet, _ := r.fleet()
	c := model.NewScripted("prod", time.Now)
	c.Storage.Objects = map[string]string{"Pod": "{metadata: {name: pg}, up: true}"}
	report, err := plan.Of(t.Context(), plan.Change{Proposed: fleet}, plan.Options{Now: time.Now(), Identities: r.identities, Look: &plan.Look{
		Nodes: func(*secretbundle.Bundle) plan.Nodes { return silentNodes{} },
		Kubernetes: func(*secretbundle.Bundle, []string) (gate.Kubernetes, error) {
			return model.Kubernetes{Client: model.Client{Cluster: c}}, nil
		},
	}})
	require.NoError(t, err)
	require.Equal(t, []plan.Gate{
		{Name: "up", State: "open"},
		{Name: "down", State: "closed", Message: "the expression is false for Pod pg"},
		{Name: "storage/longhorn", State: "error", Message: "the namespace longhorn-system has no Longhorn nodes"},
	}, report.Clusters[0].Gates)
}
