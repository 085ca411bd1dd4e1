//go:build !unit

package reconcile

import (
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
)

// pushMoved commits the working tree with clusters/ renamed to infra/talos/.
func (l *lab) pushMoved() string {
	files := fstest.MapFS{}
	for name, file := range l.fleet.files {
		files[strings.Replace(name, "clusters/", "infra/talos/", 1)] = file
	}
	return l.source.Push(files)
}

func TestAgent_FollowsAMovedFleet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const file = "clusters/prod/cluster.yaml"
		l := newModelLab(t, 1, 0)
		config := l.config("agent")
		config.Paths = []string{"clusters"}
		first := l.run(config, allReady).Clusters[0].State.Revision.Applied
		config.Paths = []string{"infra/talos"}

		// The change rules apply to the move itself. A valid commit outside the path is not applied.
		l.replace("clusters/prod/machines/cp-1.yaml", "role: controlplane", "role: controlplane # outside the path")
		l.source.Push(l.fleet.files)
		l.replace("clusters/prod/machines/cp-1.yaml", "role: controlplane", "role: worker")
		l.pushMoved()
		refused := l.run(config, func(r Report) bool {
			return len(r.Clusters) == 1 && r.Clusters[0].State != nil && r.Clusters[0].State.Revision.Refused != nil
		}).Clusters[0].State
		require.Contains(t, display.Text(diag.Join(refused.Revision.Refused.Findings...)), "role-immutable")
		require.Equal(t, first, refused.Revision.Applied)

		l.replace("clusters/prod/machines/cp-1.yaml", "role: worker", "role: controlplane")
		l.pushMoved()
		l.replace(file, "v1.13.6", "v1.13.7")
		upgrade := l.pushMoved()
		l.run(config, func(r Report) bool { return allReady(r) && r.Clusters[0].State.Revision.Applied == upgrade })
		require.Equal(t, "v1.13.7", l.runs("cp-1").TalosVersion)
	})
}

// The typo keeps Ichor from recognizing the cluster at its new place.
func TestAgent_ReportsAnUnreadableMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const cluster, machine = "clusters/prod/cluster.yaml", "clusters/prod/machines/cp-1.yaml"
		l := newModelLab(t, 1, 0)
		config := l.config("agent")
		config.Paths = []string{"clusters"}
		l.run(config, allReady)
		config.Paths = []string{"infra/talos"}

		// The agent learns of the cluster from a move that it refuses. The correction has the typo.
		l.replace(machine, "role: controlplane", "role: worker")
		l.pushMoved()
		var typo string
		refused := l.run(config, func(r Report) bool {
			if len(r.Clusters) == 0 || r.Clusters[0].State == nil || r.Clusters[0].State.Revision.Refused == nil {
				return false
			}
			if typo == "" {
				l.replace(machine, "role: worker", "role: controlplane")
				l.replace(cluster, "talosVersion:", "talosVerison:")
				typo = l.pushMoved()
			}
			return r.Clusters[0].State.Revision.Refused.Commit == typo
		}).Clusters[0].State.Revision.Refused
		require.Contains(t, display.Text(diag.Join(refused.Findings...)), "talosVerison")

		l.replace(cluster, "talosVerison:", "talosVersion:")
		fixed := l.pushMoved()
		l.run(config, func(r Report) bool { return allReady(r) && r.Clusters[0].State.Revision.Applied == fixed })
	})
}
