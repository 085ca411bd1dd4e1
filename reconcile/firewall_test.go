package reconcile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/fleettest"
)

func TestFirewall_OnRealConnections(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	l.run(l.config("bring-up"), allReady)
	const file = "clusters/prod/cluster.yaml"
	text, _, _ := strings.Cut(string(l.fleet.files[file].Data), "  patches:")
	l.fleet.write(file, text+"  patches: {worker: [{file: firewall.yaml}]}\n")
	l.fleet.write("clusters/prod/firewall.yaml", fleettest.FirewallPatch(l.farm.Node("cp-1").Address()+"/32"))
	l.source.Push(l.fleet.files)
	before := l.accepted("ApplyConfiguration")["w-1"]

	report := l.run(l.config("agent"), says(map[string]string{"w-1": "RolloutStopped"}))
	require.Contains(t, saysOf(report, "w-1").Message, "the agent could not open a new connection")
	require.Equal(t, before+1, l.accepted("ApplyConfiguration")["w-1"])
}
