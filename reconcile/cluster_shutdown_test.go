package reconcile

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

func TestClusterShutdown(t *testing.T) {
	t.Parallel()
	onBoth(t, 3, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		var members []talos.EtcdMember
		l.await(func() bool { members = l.observe("cp-1").Etcd.Members; return len(members) == 3 })
		body := "  kind: shutdown\n  shutdown:\n    confirm: prod\n    machines:\n"
		for _, node := range l.farm {
			body += fmt.Sprintf("      %s: %s\n", node.Name(), node.UUID())
		}
		l.does("power-cut", body, statefile.OperationShutDown)
		for _, node := range l.farm {
			l.await(func() bool { return !node.Powered() })
			require.Equal(t, 1, l.accepted("Shutdown")[node.Name()])
		}

		// The worker cannot start before a control plane, and one member cannot form a quorum.
		l.farm.Node("w-1").PowerOn()
		l.farm.Node("cp-3").PowerOn()
		l.run(l.config("waiting"), func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.ShutdownStage() == statefile.ShutdownReturning
		})
		l.farm.Node("cp-1").PowerOn()
		l.farm.Node("cp-2").PowerOn()
		require.Contains(t, l.comes("power-cut", statefile.OperationCompleted).Message, "4 machines restarted and Ready, and 3 of 3 etcd members are healthy")
		l.await(func() bool { return core.SameMembers(members, l.observe("cp-2").Etcd.Members) }, "the same members as before")
		require.Empty(t, l.accepted("Reset"))
		l.acceptedOnceEach()
	})
}
