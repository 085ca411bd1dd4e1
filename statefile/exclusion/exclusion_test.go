package exclusion

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

func TestRecord(t *testing.T) {
	first := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	s := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{
		"restored":    {UUID: "A", Role: "controlplane", Managed: true, MemberID: "1"},
		"lost":        {UUID: "b", Role: "controlplane", Managed: true, MemberID: "2"},
		"uninstalled": {UUID: "c", Role: "controlplane"},
		"worker":      {UUID: "d", Role: "worker", Managed: true},
	}}
	excluded := func() (names []string) {
		for name, m := range s.Machines {
			if Recorded(m) {
				names = append(names, name)
			}
		}
		return names
	}

	Record(s, []string{"a"}, []string{"unknown"}, first)
	require.ElementsMatch(t, []string{"lost", "unknown"}, excluded())
	require.Empty(t, s.Machines["lost"].MemberID)
	require.Equal(t, "2", s.Machines["lost"].StaleMember)

	Record(s, []string{"a"}, nil, first)
	require.Equal(t, "2", s.Machines["lost"].StaleMember, "the same restore changes nothing")
	Record(s, []string{"a"}, nil, first.Add(time.Minute))
	require.Empty(t, s.Machines["lost"].StaleMember, "it may have had another member since")

	Record(s, []string{"b"}, nil, first.Add(time.Hour))
	require.ElementsMatch(t, []string{"restored", "unknown"}, excluded(), "a later restore includes the lost machine")
	require.Len(t, readout.All(s.Machines["unknown"].Conditions), 1)
}
