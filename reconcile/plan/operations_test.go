package plan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestOperations_LivePlanOmitsFinishedOnes(t *testing.T) {
	now := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	fleet := &schema.Fleet{}
	for name, left := range map[string]time.Duration{"expired": -time.Hour, "finished": time.Hour, "new": time.Hour} {
		fleet.Operations = append(fleet.Operations, &schema.TalosOperation{Metadata: schema.ObjectMeta{Name: name}, Spec: schema.OperationSpec{
			ClusterRef: schema.ClusterRef{Name: "prod"}, Kind: schema.OperationEtcdBackup, EtcdBackup: &schema.EtcdBackupOperation{}, ExpiresAt: now.Add(left)}})
	}
	live := &planner{change: Change{Proposed: fleet}, options: Options{Now: now, Look: &Look{}, Scrubber: scrub.New()}}

	c := &clusterPlan{planner: live, name: "prod", state: &clusterstate.State{Operations: []*clusterstate.OperationState{{Name: "finished"}}}}
	c.operations()
	require.Len(t, c.out.Operations, 1)
	require.Equal(t, "new", c.out.Operations[0].Name)

	c = &clusterPlan{planner: live, name: "prod", stateUnknown: true}
	c.operations()
	require.Empty(t, c.out.Operations)
	require.Equal(t, []string{"new operations are shown only with --state or --base"}, c.out.Notes)
}
