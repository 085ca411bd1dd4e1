package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
)

const timeRefused = "the change was not tested for the path to its time servers (Talos refused the probe)"

func (s *scenario) refuseTimeChecks(refuse bool) {
	s.locked(func() { s.cluster.c.RefusesTimeChecks = refuse })
}

// successNote returns what the outcome of a successful commit adds.
func (s *scenario) successNote() string {
	return s.requireResult(clusterstate.ResultSuccess).Sync.Message
}

func TestUntested_OutcomeNamesARefusedProbe(t *testing.T) {
	t.Parallel()
	for driver, setup := range drivers {
		for mode, change := range map[string]func(*scenario){"live": func(s *scenario) { s.pushLive() }, "with a reboot": changeWithReboot} {
			t.Run(driver+"/"+mode, func(t *testing.T) {
				t.Parallel()
				play(t, 1, 1, func(s *scenario) {
					s.requireResult(clusterstate.ResultSuccess)
					s.refuseTimeChecks(true)
					change(s)
					require.Equal(s.t, "on cp-1, w-1, "+timeRefused, s.successNote())

					s.refuseTimeChecks(false)
					change(s)
					require.Empty(s.t, s.successNote())
				}, setup)
			})
		}
	}
}

func TestUntested_UnmetNeedIsNotNamed(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() {
			s.cluster.c.Offline = true
			s.cluster.c.TimeQueriesToLose = 100
		})
		s.pushLive()
		require.Empty(s.t, s.successNote())
	})
}

func TestUntested_ProbeThatFailsAfterTheBoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		changeWithReboot(s)
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("reboot")) > 0 }))
		s.refuseTimeChecks(true)
		require.Equal(s.t, "on cp-1, "+timeRefused, s.successNote())

		s.refuseTimeChecks(false)
		s.sleep(3 * time.Minute)
		require.Empty(s.t, s.successNote())
	})
}

func TestUntested_StagedConfigThatBootsWithoutIchor(t *testing.T) {
	t.Parallel()
	for want, offline := range map[string]bool{"^$": false, `the registry of its kubelet \(the config was not booted by Ichor\)`: true} {
		play(t, 1, 0, func(s *scenario) {
			manualReboots(s)
			changeWithReboot(s)
			s.sleep(20 * time.Minute)
			require.Nil(s.t, s.state().Machines["cp-1"].UntestedPaths)
			s.locked(func() { s.cluster.c.Offline = offline })
			s.cutPower("cp-1")
			s.sleep(5 * time.Minute)
			require.Regexp(s.t, want, s.successNote())
		}, unreported)
	}
}

func TestUntested_PathThatWorksAfterTheChange(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.refuseTimeChecks(true)
		s.pushLive()
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("config-try")) > 0 }))
		s.refuseTimeChecks(false)
		require.Empty(s.t, s.successNote())
	}, withDefaultTiming)
}

func TestUntested_ProbeThatBeginsToFailDuringATry(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.pushLive()
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("config-try")) > 0 }))
		s.refuseTimeChecks(true)
		require.Equal(s.t, "on cp-1, "+timeRefused, s.successNote())
		require.Len(s.t, s.calls("config-try"), 2, "the first try is not confirmed, because the change could be the cause")
	}, withDefaultTiming)
}

func TestUntested_SecondTryStillNeedsWhatWorkedBeforeTheFirst(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.commit("machine: {time: {servers: [" + model.DeadTimeServer + "]}}\n")
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("config-try")) > 0 }))
		s.refuseTimeChecks(true)
		require.True(s.t, s.until(time.Hour, func() bool { return len(s.calls("config-try")) > 1 }))
		s.refuseTimeChecks(false)
		require.Contains(s.t, s.requireResult(clusterstate.ResultFailure).Sync.Message, "its time servers")
		require.Empty(s.t, s.calls("config-confirm"))
	}, withDefaultTiming, unreported)
}

func TestUntested_ServersThatOfferOnlyNTS(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireResult(clusterstate.ResultSuccess)
		s.locked(func() { s.cluster.c.TimeQueriesToLose = 100 })
		s.pushLive()
		require.Contains(s.t, s.successNote(), "its time servers (Talos can test them only without NTS")
	}, asReference, withoutAgent)
}

func TestUntested_EndpointThatNeverAnswered(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireResult(clusterstate.ResultSuccess)
		s.locked(func() { s.cluster.c.DeadEndpoint = s.cluster.endpoint })
		s.pushLive()
		require.Contains(s.t, s.successNote(), "the cluster endpoint (it has never answered Ichor)")
	}, withoutAgent, unreported)
}

func TestUntested_AgentKilled(t *testing.T) {
	t.Parallel()
	killAtEachEffect(t, "a change whose probe is refused", 1, func(s *scenario, arm func()) {
		s.refuseTimeChecks(true)
		arm()
		withPatch(fleettest.NameServerPatch("10.0.1.53"))(s)
		s.push("another name server")
		require.Contains(s.t, s.successNote(), timeRefused)
	})
}
