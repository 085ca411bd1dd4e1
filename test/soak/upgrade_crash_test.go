package soak

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/crashmatrix"
)

// Each case has every kind of step once. ICHOR_CRASH_FULL adds a whole cluster.
func TestUpgrade_AgentKilled(t *testing.T) {
	t.Parallel()
	type size struct{ controlPlanes, workers int }
	type crashCase struct {
		size
		from, to versions
		signed   bool
		installs int
	}
	cases := map[string]crashCase{
		"legacy":                 {size{1, 0}, versions{"v1.12.6", "v1.35.2"}, versions{"v1.13.6", "v1.35.2"}, false, 1},
		"both":                   {size{1, 0}, upgradePath[0], upgradePath[2], false, 1},
		"signed leader":          {size{3, 1}, upgradePath[0], versions{"v1.13.7", "v1.36.2"}, true, 1},
		"with its config":        {size{1, 0}, upgradePath[0], upgradePath[0], false, 1},
		"legacy with its config": {size{1, 0}, versions{"v1.12.6", "v1.35.2"}, versions{"v1.13.6", "v1.35.2"}, false, 1},
	}
	if crashmatrix.Full() {
		cases["cluster"] = crashCase{size{3, 2}, upgradePath[0], upgradePath[2], false, 5}
	}
	for name, c := range cases {
		atEachPoint(t, "upgrade, "+name, 5, func(t *testing.T, n int) (killed bool) {
			play(t, c.controlPlanes, c.workers, func(s *scenario) {
				first := s.hosts[0].process
				killAtEffect(first, n)
				if strings.HasSuffix(name, "with its config") {
					s.cluster.schematics++
				}
				if s.cluster.versions = c.to; c.signed {
					manualReboots(s)
					s.signUpgrade(s.cluster, "cp-1", "")
				} else {
					s.push("the upgrade")
				}
				if c.signed {
					s.awaitOperation("op-1", clusterstate.OperationCompleted)
					require.Equal(s.t, "v1.13.7 v1.13.6 v1.13.6 v1.13.6", s.each(talosOf))
					require.Empty(s.t, s.each(cordonOf))
				} else {
					s.awaitUpgraded()
					if objects, _ := s.synced(); c.from != c.to {
						require.Regexp(s.t, "(?s)flannel:"+c.to.talos+".*kube-proxy:"+c.to.kubernetes, objects)
					}
				}
				require.Len(s.t, append(s.calls("install"), s.calls("legacy-upgrade")...), c.installs)
				require.Equal(s.t, c.controlPlanes-1, s.fewestServing)
				killed = first.isDead()
				require.True(s.t, killed || n > 10, "the crash points were not reached")
			}, startingAt(c.from.talos, c.from.kubernetes))
			return killed
		})
	}
}
