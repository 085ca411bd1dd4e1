package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRestTimer(t *testing.T) {
	limits := Limits{Timing: core.DefaultTiming()}
	recovery, work := limits.ForRecovery(), limits.ForOwnWork()
	for name, c := range map[string]struct {
		// The passes cycle through rests, and through the machines that get a call.
		rests    []Rest
		machines []string
		interval time.Duration
		passes   int
	}{
		"nothing to wait for": {[]Rest{{}}, []string{"w-1"}, time.Minute, 0},
		"a retried call":      {[]Rest{recovery}, []string{"w-1"}, time.Minute, 20},
		"new calls":           {[]Rest{recovery}, []string{"w-1", "w-2", "w-3"}, time.Minute, 22},
		"a flapping machine":  {[]Rest{recovery, work}, []string{"w-1"}, time.Minute, 40},
		"a suspended process": {[]Rest{recovery}, []string{"w-1"}, time.Hour, 10},
	} {
		timer := NewRestTimer(limits.Timing)
		for n := range c.passes + 1 {
			call := core.Action{Kind: core.ActEvict, Machine: c.machines[n%len(c.machines)]}
			timer.NoteProgress(core.Plan{Next: &clusterstate.State{}, Actions: []core.Action{call}})
			timer.Enter(c.rests[n%len(c.rests)], time.Unix(0, 0).Add(time.Duration(n)*c.interval))
			require.Equal(t, n == c.passes, timer.Expired(), "%s: pass %d", name, n)
		}
	}
}
