package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/statefile"
)

func TestHungKubelet_OnRealConnections(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	l.run(l.config("bring-up"), allReady)
	l.simulator.Node("w-1").FreezeKubelet()
	l.run(l.config("frozen"), func(r Report) bool {
		return len(r.Clusters) == 1 && strings.Contains(saysOf(r, "w-1").Message, "kubelet")
	})

	// lab.does would lengthen the time for which the machine must have failed.
	l.push("reboot", "ichor-override@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
	l.run(l.config("agent"), inPhase("reboot", statefile.OperationCompleted))
	require.Equal(t, map[string]int{"w-1": 1}, l.accepted("ServiceRestart"))
	require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
	l.promisesKept()
}
