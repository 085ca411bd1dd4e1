package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestCanary_HiddenValuesSeparatePools(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		for name, module := range map[string]string{"w-1": "nbd", "w-2": "zfs", "w-3": "zfs"} {
			file := "clusters/prod/machines/" + name + ".yaml"
			s.fleet.bad[file] = s.fleet.files()[file] + "  patches: [{inline: {machine: {kernel: {modules: [{name: " + module + "}]}}}}]\n"
		}
		s.push("two modules")
		s.settled(s.w.git.Tip())
		s.await("the end of the proofs", func(state *clusterstate.State) bool { return len(state.Proved) == 0 })

		// The diffs of both removals are equal, because Git no longer has the names.
		s.commit("")
		pools := map[string]bool{}
		for range 200 {
			s.sleep(5 * time.Second)
			for change := range s.state().Proved {
				pools[change] = true
			}
		}
		require.Len(s.t, pools, 2)
	}, unreported, withoutMonitor, func(s *scenario) {
		s.cluster.c.parallel = 3
		s.cluster.rollout = "parallelWorkers: 3, maxUnavailableWorkers: 3"
	})
}
