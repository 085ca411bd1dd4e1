package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

func stallOf(c *status.ClusterStatus) *status.Problem {
	return xslices.Find(c.Problems, func(p status.Problem) bool { return p.Reason == "Stalled" })
}

// hideKubeProxy makes every read of the kube-proxy DaemonSet fail, and asks for its removal.
func (s *scenario) hideKubeProxy() (repair func()) {
	set := func(fails bool) { s.locked(func() { s.cluster.c.Addons.ReadFails = fails }) }
	set(true)
	s.setSpec(withoutKubeProxy)
	return func() { set(false) }
}

// taintByController gives a Node a taint that Git does not declare.
func (s *scenario) taintByController(name string) (remove func()) {
	set := func(entries ...string) {
		s.locked(func() { s.machine(name).Node.Taints = entries })
	}
	set("example.com/draining:NoSchedule")
	return func() { set() }
}

func TestStall_IsOneProblemAcrossRestarts(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.notices(time.Minute)
		repair := s.hideKubeProxy()
		s.expectNotices(14 * time.Minute)
		require.Empty(s.t, s.read().Problems)

		text := s.expectNotices(8*time.Minute, `prod: cp-1: a wait has made no progress within its limit \(Stalled\)`)
		require.Contains(s.t, text, "the request timed out")
		stall := stallOf(s.read())
		require.Equal(s.t, []string{"cp-1"}, stall.Machines)
		require.Contains(s.t, stall.Remedy, "Kubernetes API")

		s.hosts[0].process.kill("for a restart")
		s.expectNotices(time.Hour)
		require.Equal(s.t, stall.Since, stallOf(s.read()).Since)

		repair()
		s.awaitReady()
		require.Equal(s.t, "Healthy", s.problems())
	}, startingWith(withKubeProxy))
}

func TestStall_EndsARunWithTheProblem(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		repair := s.hideKubeProxy()
		c := s.apply(nil)
		require.Equal(s.t, clusterstate.ResultPending, c.Sync.Result)
		require.NotNil(s.t, stallOf(c), c.Message)
		require.Equal(s.t, stallOf(c), c.WaitsOn)
		require.Equal(s.t, []string{"cp-1"}, c.WaitsOn.Machines)
		observed, _ := s.readObserving()
		require.NotNil(s.t, stallOf(&observed), "the stall outlasts the run")

		repair()
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Empty(s.t, s.read().Problems)
	}, withoutAgent, startingWith(withKubeProxy))
}

func TestStall_ReaderDropsItOnceAFaultExcusesIt(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.hideKubeProxy()
		require.NotNil(s.t, stallOf(s.apply(nil)))
		s.die("w-1")
		observed, _ := s.readObserving()
		require.Equal(s.t, "machine/w-1", observed.Problems[0].ID)
		require.Nil(s.t, stallOf(&observed))
	}, withoutAgent, startingWith(withKubeProxy))
}

func TestStall_OnlyOfWaitsThatNobodyAskedFor(t *testing.T) {
	t.Parallel()
	freeze := func(s *scenario) { s.freezeFor(48 * time.Hour) }
	cordon := func(s *scenario) {
		s.setCordon("w-1", true, "")
		s.setCordon("w-2", true, "")
	}
	slowGate := func(s *scenario) {
		s.setDatabase("ready: false")
		s.declare(strings.Replace(databaseGate, "5m", "2h", 1))
	}
	during := func(hold func(*scenario)) func(*scenario) {
		return func(s *scenario) {
			upgradeTalos(s)
			s.awaitCall("reboot", "cp-1")
			hold(s)
		}
	}
	nothing := func(*scenario) {}
	for name, c := range map[string]struct {
		hold, change func(*scenario)
		stalls       bool
	}{
		"cordons, upgrade":   {cordon, upgradeTalos, true},
		"cordons, reboot":    {cordon, changeWithReboot, true},
		"manual, reboot":     {manualReboots, changeWithReboot, false},
		"manual, upgrade":    {manualReboots, upgradeTalos, false},
		"freeze, reboot":     {freeze, changeWithReboot, false},
		"freeze, Kubernetes": {freeze, upgradeKubernetes, false},
		"freeze midway":      {nothing, during(freeze), false},
		"pause midway":       {nothing, during((*scenario).pauseCluster), false},
		"gate":               {slowGate, upgradeTalos, false},
		"dead worker":        {func(s *scenario) { s.die("w-1") }, upgradeTalos, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				c.hold(s)
				c.change(s)
				s.sleep(35 * time.Minute)
				status := s.read()
				require.Equal(s.t, clusterstate.ResultPending, status.Sync.Result)
				if c.stalls {
					require.NotEmpty(s.t, status.Problems, status.Message)
					require.Contains(s.t, status.Problems[0].Title, "w-1")
				} else {
					require.Nil(s.t, stallOf(status))
				}
			})
		})
	}
}

func TestStall_NotOfALongRollout(t *testing.T) {
	t.Parallel()
	play(t, 3, 6, func(s *scenario) {
		start := time.Now()
		upgradeTalos(s)
		s.await("the upgrade", func(state *clusterstate.State) bool {
			require.Nil(s.t, stallOf(new(status.StatusOf(state, nil))))
			return readout.Of(state.Ready).Status && state.Upgrade == nil
		})
		require.Greater(s.t, time.Since(start), 15*time.Minute)
	})
}

func TestReports_SilentWait(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		f := forge(s)
		wait := func() {
			f.locked(func() { f.checkWait(&f.status) })
			f.sleep(longestSilentWait + time.Minute)
			f.locked(func() { f.checkWait(&f.status) })
		}
		f.status.Sync.Result, f.status.Reason = clusterstate.ResultPending, "Upgrading"
		wait()
		f.expect("without a problem")
		for _, kind := range []string{"UpgradePending", "Ahead", "NotInEffect"} {
			f.status.Machines = []status.MachineStatus{{Conditions: []readout.Shown{{Type: kind, Reason: kind, Status: true}}}}
			f.status.Reason = "Transitioning"
			wait()
			f.expect("without a problem")
		}
		f.status.Problems = []status.Problem{{}}
		wait()
		f.expect()
	})
}

func TestStall_OfWhatIchorDoesNotFinish(t *testing.T) {
	t.Parallel()
	setVersion := func(version string) func(*scenario) {
		return func(s *scenario) { s.locked(func() { s.machine("cp-1").Version = version }) }
	}
	acknowledge := func(s *scenario) {
		s.editCluster("{name: prod}", "{name: prod, annotations: {ichor.maesh.dev/acknowledged: done}}")
	}
	for name, c := range map[string]struct {
		begin, end func(*scenario)
		exit       string
	}{
		"UpgradePending": {setVersion("v1.13.5"), setVersion("v1.13.6"), "ichor node adopt cp-1"},
		"Ahead":          {setVersion("v1.13.7"), upgradeTalos, "raise the version in Git"},
		"NotInEffect":    {func(s *scenario) { s.commit("cluster: {proxy: {disabled: true}}") }, acknowledge, "ichor.maesh.dev/acknowledged"},
		"Transitioning":  {(*scenario).approveReplacement, nil, "ichor node remove"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 0, func(s *scenario) {
				c.begin(s)
				s.sleep(14 * time.Minute)
				require.Equal(s.t, clusterstate.ResultPending, s.read().Sync.Result)
				require.Empty(s.t, s.read().Problems)

				s.sleep(11 * time.Minute)
				stall := stallOf(s.read())
				require.NotNil(s.t, stall, s.read().Message)
				require.Contains(s.t, stall.Remedy, c.exit)

				s.hosts[0].process.kill("for a restart")
				s.sleep(5 * time.Minute)
				require.Equal(s.t, stall.Since, stallOf(s.read()).Since)
				if c.end != nil {
					c.end(s)
					s.requireSuccess()
					require.Empty(s.t, s.read().Problems)
				}
			})
		})
	}
}

func TestStall_OfAnUnfinishedChangeOutlastsOtherCommits(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.locked(func() { s.machine("w-1").Version = "v1.13.7" })
		commit := func() *status.Problem {
			s.pushLive()
			s.sleep(12 * time.Minute)
			return stallOf(s.read())
		}
		require.Nil(s.t, commit())
		commit()
		stall := commit()
		require.NotNil(s.t, stall)
		require.Equal(s.t, []string{"w-1"}, stall.Machines)
		require.Equal(s.t, stall, commit())
	})
}
