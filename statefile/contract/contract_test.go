package contract

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPermit(t *testing.T) {
	reboot, wipe := Disruption{Kind: Reboot, Machine: "w-1"}, Disruption{Kind: Wipe, Machine: "w-2", Operation: "a"}
	terms := Terms{Disruptions: []Disruption{reboot, wipe}, Changing: []string{"w-1"}}
	c := New(terms)
	for _, step := range []struct {
		why       string
		call      Call
		permitted bool
	}{
		{"the cordon before a listed reboot", Call{Disruption: reboot, Prepares: true}, true},
		{"a listed reboot", Call{Disruption: reboot, Boot: "1"}, true},
		{"its repeat", Call{Disruption: reboot, Boot: "1"}, true},
		{"its rollback", Call{Disruption: reboot, Boot: "2", Rollback: true}, true},
		{"a listed operation", Call{Disruption: wipe}, true},
		{"the cordon before a second reboot", Call{Disruption: reboot, Boot: "2", Prepares: true}, false},
		{"staging for a second reboot", Call{Disruption: reboot, Boot: "2", Stages: true}, false},
		{"staging on another machine", Call{Disruption: Disruption{Kind: Reboot, Machine: "w-3"}, Stages: true}, false},
		{"a second reboot", Call{Disruption: reboot, Boot: "2"}, false},
		{"another kind", Call{Disruption: Disruption{Kind: Wipe, Machine: "w-1"}}, false},
		{"another operation", Call{Disruption: Disruption{Kind: Wipe, Machine: "w-2", Operation: "b"}}, false},
		{"another machine's cordon", Call{Disruption: Disruption{Kind: Reboot, Machine: "w-3"}, Prepares: true}, false},
		{"another machine's rollback", Call{Disruption: Disruption{Kind: Reboot, Machine: "w-3"}, Rollback: true}, false},
	} {
		require.Equal(t, step.permitted, c.Permit(step.call) == nil, step.why)
	}
	require.Len(t, c.Refused(), 4)
	require.Equal(t, []Disruption{wipe}, terms.OnlyFor("a").Disruptions)
}
