package handover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRestarted(t *testing.T) {
	released := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		handover *clusterstate.Handover
		after    time.Duration
		want     bool
	}{
		"the old leader exits":       {&clusterstate.Handover{Machine: "a", Releases: 1, ReleasedAt: released}, 20 * time.Second, true},
		"a later fault":              {&clusterstate.Handover{Machine: "a", Releases: 1, ReleasedAt: released}, time.Minute, false},
		"an earlier fault":           {&clusterstate.Handover{Machine: "a", Releases: 1, ReleasedAt: released}, -time.Minute, false},
		"the lease of another":       {&clusterstate.Handover{Machine: "b", Releases: 1, ReleasedAt: released}, 20 * time.Second, false},
		"a handover without release": {&clusterstate.Handover{Machine: "a"}, 20 * time.Second, false},
		"no handover":                {nil, 20 * time.Second, false},
	} {
		memory := &clusterstate.MachineState{Unhealthy: &clusterstate.Unhealthy{Since: released.Add(c.after)}}
		d := &steps.Decision{In: &core.Input{Timing: core.Timing{Quiet: 30 * time.Second}},
			Next: &clusterstate.State{Handover: c.handover, Machines: map[string]*clusterstate.MachineState{"a": memory}}}
		require.Equal(t, c.want, Restarted(d, "a"), name)
	}
}
