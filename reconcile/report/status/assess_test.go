package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestAssess_OnlyMachineIsShutDown(t *testing.T) {
	c := ClusterStatus{
		Reason:     "MachinesNotReady",
		Machines:   []MachineStatus{{Name: "cp-1", Reason: "ShutDown", Managed: true, EtcdMember: "1", excused: true}},
		Operations: []OperationStatus{{Target: "cp-1", Phase: string(clusterstate.OperationShutDown)}},
	}
	c.Assess()
	require.Equal(t, "Suspended", c.Health.Status)

	c.Machines = append(c.Machines, MachineStatus{Name: "cp-2", Reason: "Ready", Managed: true, Healthy: true})
	c.Assess()
	require.Equal(t, "Healthy", c.Health.Status, "planned downtime of some machines degrades nothing")
}
