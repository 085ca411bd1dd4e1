package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// notices waits, and returns the titles of the notifications since the last call, and their text.
func (s *scenario) notices(wait time.Duration) (titles []string, text string) {
	s.sleep(wait)
	s.locked(func() {
		for n := 0; n < len(s.w.monitor.notifications); n += 2 {
			titles = append(titles, s.w.monitor.notifications[n])
		}
		text, s.w.monitor.notifications = strings.Join(s.w.monitor.notifications, "\n"), nil
	})
	return titles, text
}

// expectNotices requires exactly these titles, as regular expressions, and returns the text.
func (s *scenario) expectNotices(wait time.Duration, patterns ...string) string {
	s.t.Helper()
	titles, text := s.notices(wait)
	require.Regexp(s.t, "^"+strings.Join(patterns, "\n")+"$", strings.Join(titles, "\n"))
	return text
}

func (s *scenario) power(on bool, names ...string) {
	s.locked(func() {
		for _, name := range names {
			m := s.machine(name)
			if m.TouchedAt = time.Now(); on {
				m.PowerOn()
			} else {
				m.PowerOff()
			}
		}
	})
}

func TestNotices_SecondFaultAndRecoveriesAcrossRestarts(t *testing.T) {
	t.Parallel()
	play(t, 3, 1, func(s *scenario) {
		s.expectNotices(time.Minute, `prod: commit \w+ succeeded`)
		s.power(false, "w-1")
		s.expectNotices(time.Hour, `prod: w-1 is unreachable \(Unreachable\)`)
		s.hosts[0].process.kill("for a restart")
		s.power(false, "cp-2", "cp-3")
		text := s.expectNotices(time.Hour, `prod: etcd has lost quorum \(EtcdNoQuorum\)`)
		require.Contains(s.t, text, "cp-2 is unreachable; cp-3 is unreachable")
		s.hosts[0].process.kill("for a restart")
		s.power(true, "cp-2", "cp-3")
		text = s.expectNotices(time.Hour, `Resolved: prod: etcd has lost quorum`)
		require.Contains(s.t, text, "Still open: 1 problem")
		s.power(true, "w-1")
		s.expectNotices(time.Hour, `Resolved: prod: w-1 is unreachable`)
	})
}

func TestNotices_MachineThatKeepsCrashing(t *testing.T) {
	t.Parallel()
	for _, period := range []time.Duration{100 * time.Second, 12 * time.Minute} {
		play(t, 1, 1, func(s *scenario) {
			s.notices(time.Minute)
			for range 8 {
				s.power(false, "w-1")
				s.sleep(25 * time.Second)
				s.power(true, "w-1")
				s.sleep(period - 25*time.Second)
			}
			s.expectNotices(0, `prod: w-1 is .*`)
			s.expectNotices(time.Hour, `Resolved: prod: w-1 is .*`)
		})
	}
}

func TestNotices_GitOutageIsResolvedAfterARestart(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.notices(time.Minute)
		s.locked(func() { s.hosts[0].away = "a test" })
		s.expectNotices(20*time.Minute, `Ichor: the agent cannot read the repository \(GitUnavailable\)`)
		s.hosts[0].process.kill("for a restart")
		s.expectNotices(20 * time.Minute)
		s.hosts[0].process.kill("for a restart")
		s.locked(func() { s.hosts[0].away = "" })
		s.expectNotices(20*time.Minute, `Resolved: Ichor: the agent cannot read the repository`)
		s.hosts[0].process.kill("for a restart")
		s.expectNotices(20 * time.Minute)
	})
}

func TestNotices_UnreadableHistoryIsAnnounced(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.notices(time.Minute)
		s.hosts[0].process.kill("for a restart")
		const key = "prod/history.json"
		newer, err := statefile.EncodeRecord(s.cluster.c.keys.Sealer, key, 1, objectstore.NewNonce(), []byte(`{"schemaVersion": 99}`))
		require.NoError(s.t, err)
		_, err = s.w.store.Put(s.t.Context(), key, newer, objectstore.If{})
		require.NoError(s.t, err)
		require.Contains(s.t, s.expectNotices(20*time.Minute, `Ichor: .* \(StateUnavailable\)`), key)
	}, unreported) // The monitor cannot read the history either.
}

func TestNotices_FailedCommitIsOneIncident(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.notices(time.Minute)
		s.cluster.spoiled = model.FlagStopsAPIServer
		s.push("a mistyped flag")
		text := s.expectNotices(time.Hour, `prod: commit \w+ failed \(RolloutStopped\)`)
		require.Contains(s.t, text, "Commit: a mistyped flag, by alice")
		s.cluster.spoiled = ""
		s.push("the revert")
		s.expectNotices(time.Hour, `Resolved: prod: commit \w+ succeeded`)
	})
}

func TestNotices_OperationsAndUpgrades(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.notices(time.Minute)
		s.signAction("reboot", "w-1", "")
		s.expectNotices(30 * time.Minute)
		s.push(s.sign(s.cluster.c, nodeBody(s.machine("w-2"), "remove", "    confirm: w-2\n"), false, time.Hour))
		s.expectNotices(5*time.Minute, `prod: operation op-2 was refused \(\w+\)`)
		s.bump("v1.13.7", "v1.36.3")
		text := s.expectNotices(2*time.Hour, `prod: the upgrade to Talos v1.13.7, Kubernetes v1.36.3 has started`,
			`prod: commit \w+ succeeded, and the cluster runs Talos v1.13.7, Kubernetes v1.36.3`)
		require.Contains(s.t, text, "From: Talos v1.13.6, Kubernetes v1.36.2")
		s.signAction("remove", "w-2", "")
		text = s.expectNotices(time.Hour, `prod: operation op-3 has started`, `prod: operation op-3 is Completed`)
		require.Contains(s.t, text, "Operation: remove w-2, signed by ")
	})
}

func TestNotices_UndoneManualChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.notices(time.Minute)
		s.locked(func() {
			for _, name := range []string{"w-1", "w-2"} {
				s.patchByHand(s.machine(name), "machine: {sysctls: {vm.swappiness: CANARY}}")
			}
		})
		text := s.expectNotices(30*time.Minute, `prod: undoing a manual change on w-1, w-2`)
		require.Contains(s.t, text, "Fields: machine.sysctls.vm.swappiness\n")
		c := s.read()
		require.Len(s.t, c.Reverts, 1)
		require.Equal(s.t, []string{"w-1, w-2", "machine.sysctls.vm.swappiness", "success"}, []string{c.Reverts[0].Machines, c.Reverts[0].Fields, string(c.Reverts[0].Result)})
		require.Empty(s.t, s.having("vm.swappiness"))
		for key, data := range s.w.store.Snapshot() {
			require.NotContains(s.t, string(data), "CANARY", key)
		}

		s.pushLive()
		s.expectNotices(30*time.Minute, `prod: commit \w+ succeeded`)
	})
}

func TestNotices_FaultAfterASuccessfulCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.notices(time.Minute)
		// No commit causes this rollout, which fails.
		s.locked(func() { s.patchByHand(s.machine("cp-1"), "machine: {sysctls: {vm.swappiness: '1'}}") })
		s.await("the try", func(state *clusterstate.State) bool {
			return statetest.Alone(state).Rollout != nil && statetest.Alone(state).Rollout.Phase == "tried"
		})
		s.hang("kubelet", "cp-1")
		_, text := s.notices(time.Hour)
		require.Contains(s.t, text, "a config change failed on the machine (RolloutStopped)")
		require.NotContains(s.t, text, "commit "+s.w.git.Tip()[:12]+" failed")
	})
}

// TestNotices_AgentKilled kills the agent around each write of the journal during an outage. A
// message may be repeated, but none is lost.
func TestNotices_AgentKilled(t *testing.T) {
	t.Parallel()
	atEachPoint(t, "notifications of an outage", 1, func(t *testing.T, n int) (killed bool) {
		play(t, 1, 1, func(s *scenario) {
			s.notices(time.Minute)
			first := s.killAtHistoryWrite(n)
			s.power(false, "w-1")
			s.expectNotices(10*time.Minute, `(prod: w-1 is unreachable \(Unreachable\)\n?){1,2}`)
			s.power(true, "w-1")
			s.expectNotices(10*time.Minute, `(Resolved: prod: w-1 is unreachable\n?){1,2}`)
			killed = first.isDead()
			require.True(s.t, killed || n > 8, "the crash points were not reached")
		})
		return killed
	})
}
