package soak

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

func (s *scenario) succeedsWithin(limit time.Duration) bool {
	return s.until(limit, func() bool { return s.read().OutcomeOf(s.w.git.Tip()).Result == statefile.ResultSuccess })
}

// The new control planes are healthy, and join within minutes.
func TestJoiners_OnlyVoterAwaitsNewControlPlanes(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*scenario){
		"reboot": func(s *scenario) { s.cluster.reboot = 1 },
		"Talos":  func(s *scenario) { s.cluster.versions = versions{"v1.13.7", "v1.36.2"} },
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 1, func(s *scenario) {
				s.cluster.count = 3
				s.locked(func() {
					s.want(s.cluster, "cp-2", schema.RoleControlPlane, true)
					s.want(s.cluster, "cp-3", schema.RoleControlPlane, true)
				})
				change(s)
				s.push("two more control planes, and a change")
				began := time.Now()
				var outage, first time.Duration
				s.eachSecond(func() {
					if !slices.ContainsFunc(s.cluster.c.Machines, (*model.Machine).Serves) {
						if outage += time.Second; first == 0 {
							first = time.Since(began)
						}
					}
				})
				require.True(t, s.succeedsWithin(2*time.Hour), s.describeMachines())
				s.locked(func() { require.Zero(t, outage, "no API server serves from %s after the commit", first) })
			}, unreported)
		})
	}
}

// Neither of two voters may reboot, so neither may have a staged config.
func TestJoiners_NothingIsStagedOnOneOfTwoVoters(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.die("cp-3")
		s.awaitOperation(s.signAction("remove", "cp-3", "    gone: true\n"), statefile.OperationCompleted)
		s.locked(func() {
			s.want(s.cluster, "cp-4", schema.RoleControlPlane, true)
			s.machine("cp-4").PowerOff()
		})
		s.deleteFile("cp-3")
		s.sleep(5 * time.Minute)
		s.commit(etcdFlag(model.FlagStopsEtcd))
		s.sleep(2 * time.Hour)
		staged := s.having(model.FlagStopsEtcd)
		for _, name := range staged {
			s.locked(s.machine(name).PowerCycle)
		}
		s.sleep(time.Hour)
		require.Empty(t, staged, "an hour after a power cut: %s", s.describeMachines())
	}, unreported)
}
