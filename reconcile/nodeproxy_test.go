package reconcile

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/nodeproxy"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/reconcile/internal/decidetest"
	"ichor.maesh.dev/statefile"
)

// behindProxy runs an agent whose proxy has no witness, until an operation is in a phase. The
// model opens no connection, so only the conclusions differ.
func (l *lab) behindProxy(name string, phase statefile.OperationPhase) (op *statefile.OperationState) {
	agent, stop := startIn(nodeproxy.With(context.Background(), nodeproxy.Routes{"prod": {}}), l.config("proxied-"+name))
	defer stop()
	l.await(func() bool {
		report := agent.Report()
		if !inPhase(name, phase)(report) {
			return false
		}
		op = decidetest.OperationNamed(report.Clusters[0].State, name)
		return op.Message != ""
	})
	return op
}

func TestNodeProxy_SilenceNeedsAWitness(t *testing.T) {
	t.Parallel()
	const override = "ichor-override@prod"
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		l.push("worker", override, fleettest.NodeAction("w-1", l.uuid("w-1"), "shutdown"))
		l.behindProxy("worker", statefile.OperationShutDown) // cp-1 responds.
		l.farm.Node("w-1").PowerOn()
		l.comes("worker", statefile.OperationCompleted)

		l.push("all", override, fmt.Sprintf("  kind: shutdown\n  shutdown: {confirm: prod, machines: {cp-1: %s, w-1: %s}}\n",
			l.uuid("cp-1"), l.uuid("w-1")))
		require.Contains(t, l.behindProxy("all", statefile.OperationPaused).Message, "cannot confirm that cp-1 is off: nothing responds through the node proxy")
	})
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		require.NoError(t, l.farm.Node("w-1").PowerOff())
		require.NoError(t, l.farm.Node("cp-1").PowerOff())
		l.push("gone", override, fleettest.NodeAction("w-1", l.uuid("w-1"), "remove")+"    confirm: w-1\n    gone: true\n")
		require.Contains(t, l.behindProxy("gone", statefile.OperationPending).Message, "its silence proves nothing")
	})
}

func TestNodeProxy_RemovedClusterStopsNoOther(t *testing.T) {
	b := newBench(t, "prod", "staging")
	agent, stop := startIn(nodeproxy.With(context.Background(), nodeproxy.Routes{"staging": {}}), b.config())
	defer stop()
	b.agent = agent
	b.until("prod", applied(b.source.Tip()))
	require.NotContains(t, b.log.String(), "unknown cluster")

	maps.DeleteFunc(b.files, func(name string, _ *fstest.MapFile) bool { return strings.HasPrefix(name, "clusters/staging/") })
	b.until("prod", applied(b.source.Push(b.files)))
	b.write(prodFile, b.read(prodFile)+"# changed\n")
	b.until("prod", applied(b.source.Push(b.files)))
	require.Contains(t, b.log.String(), "--node-proxy names the unknown cluster")
}
