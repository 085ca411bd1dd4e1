package reconcile

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/reconcile/internal/decidetest"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func (l *lab) id() string { return schema.ClusterID(l.fleet.bundle.ClusterID()) }

// push puts a signed operation into the repository.
func (l *lab) push(name, namespace, body string) {
	text := decidetest.OperationText(name, l.id(), l.clock.Now().Add(-time.Minute), time.Hour, body)
	l.fleet.write("operations/"+name+".yaml", text)
	l.fleet.write("operations/"+name+".yaml.sig", string(l.alice.Sign(text, namespace)))
	l.source.Push(l.fleet.files)
}

func (l *lab) uuid(name string) string { return l.farm.Node(name).UUID() }

// phase waits until an operation is in a phase.
func inPhase(name string, phase statefile.OperationPhase) func(Report) bool {
	return func(r Report) bool {
		for _, c := range r.Clusters {
			if op := decidetest.OperationNamed(c.State, name); op != nil && op.Phase == phase {
				return true
			}
		}
		return false
	}
}

func TestASignedFileInGitRebootsAMachineOnce(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		l.run(l.config("agent-1"), allReady)
		l.push("reboot-w1", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
		report := l.run(l.config("agent-2"), inPhase("reboot-w1", statefile.OperationCompleted))
		op := decidetest.OperationNamed(report.Clusters[0].State, "reboot-w1")
		require.NotNil(t, op)
		require.Equal(t, statefile.OperationCompleted, op.Phase, op.Message)
		require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
		require.Nil(t, report.Clusters[0].State.Lock)
		require.Contains(t, op.Signer, "alice")
	})
}
