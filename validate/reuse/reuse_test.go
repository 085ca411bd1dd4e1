package reuse

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func hour(n int) time.Time { return time.Date(2026, 1, 1, n, 0, 0, 0, time.UTC) }

func declared(name, uuid string, role schema.Role, approved time.Time) *schema.TalosMachine {
	m := &schema.TalosMachine{}
	m.Metadata.Name = name
	m.Spec = schema.MachineSpec{UUID: uuid, Role: role, Approved: true, ApprovalDecision: &schema.ApprovalDecision{At: approved}}
	m.Spec.ClusterRef.Name = "prod"
	return m
}

func removalAt(created time.Time) []*schema.TalosOperation {
	op := &schema.TalosOperation{}
	op.Spec.ClusterRef.Name = "prod"
	op.Spec.CreatedAt = created
	op.Spec.Node = &schema.NodeOperation{Action: schema.ActionRemove, MachineRef: schema.MachineRef{Name: "w-1", UUID: "a"}}
	return []*schema.TalosOperation{op}
}

func TestStillRemoved(t *testing.T) {
	recorded := &clusterstate.MachineState{UUID: "a"}
	RecordRemoval(recorded, hour(3))
	undated := &clusterstate.MachineState{UUID: "a", Removed: true}
	for name, test := range map[string]struct {
		record   *clusterstate.MachineState
		uuid     string
		approved int
		want     bool
	}{
		"an unused approval before the removal": {recorded, "A", 2, true},
		"an approval in the same second":        {recorded, "a", 3, true},
		"a later approval":                      {recorded, "a", 4, false},
		"other hardware":                        {recorded, "b", 1, false},
		"a removal at an unknown time":          {undated, "a", 4, true},
	} {
		m := declared("w-1", test.uuid, schema.RoleWorker, hour(test.approved))
		require.Equal(t, test.want, StillRemoved(test.record, m), name)
	}
}

func TestMembers_Check(t *testing.T) {
	for name, test := range map[string]struct {
		machine *schema.TalosMachine
		rule    string
	}{
		"unchanged":           {declared("w-1", "A", schema.RoleWorker, hour(1)), ""},
		"other role":          {declared("w-1", "a", schema.RoleControlPlane, hour(4)), "role-immutable"},
		"other name and role": {declared("cp-4", "a", schema.RoleControlPlane, hour(4)), "role-immutable"},
		"other hardware":      {declared("w-1", "b", schema.RoleWorker, hour(4)), "uuid-immutable"},
	} {
		record := &clusterstate.MachineState{UUID: "a", Role: "worker", Managed: true}
		state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": record}}
		base := &schema.Fleet{Operations: removalAt(hour(3)), Machines: []*schema.TalosMachine{declared("w-1", "a", schema.RoleWorker, hour(1))}}
		proposed := &schema.Fleet{Machines: []*schema.TalosMachine{test.machine}}
		rules := ""
		for _, finding := range MembersOf(state).Check("prod", base, proposed) {
			rules += finding.Rule
		}
		require.Equal(t, test.rule, rules, name)

		RecordRemoval(record, hour(3))
		require.Empty(t, MembersOf(state).Check("prod", base, proposed), name)
	}
}
