package foreground

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/contract"
)

func TestAdoptionWithUnreachableMachine(t *testing.T) {
	c := plan.Cluster{
		Name:        "prod",
		Machines:    []plan.Machine{{Name: "cp-1"}, {Name: "w-1"}},
		Unreachable: []string{"w-1"},
		Operations:  []plan.Operation{{Kind: string(schema.OperationAdopt), Digest: "own"}},
		Disruptions: []contract.Disruption{{Kind: contract.Install, Machine: "w-1"}},
	}
	var waits *WaitError
	require.ErrorAs(t, checkAdoptable(schema.OperationSpec{Kind: schema.OperationAdoptCluster}, c), &waits)
	require.ErrorContains(t, waits, "cannot reach w-1")
	require.Contains(t, waits.Hint, "ichor node remove w-1 --gone --cluster prod --follow")

	require.Empty(t, beyondOperations(applyTarget{}, clusterPlan{Cluster: c}, []string{"own"}))
	c.Unreachable = nil
	require.Contains(t, beyondOperations(applyTarget{}, clusterPlan{Cluster: c}, []string{"own"}), "reboots or installs")
}
