package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/contract"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

// applyTerms returns the contract of a run that would start now.
func (s *scenario) applyTerms() contract.Terms {
	s.t.Helper()
	report, err := s.w.planApply(s.t.Context(), s.cluster.c, s.w.git.Tip())
	require.NoError(s.t, err)
	return report.Clusters[0].Terms
}

// misreport changes what a machine shows, for as long as a condition holds.
func (s *scenario) misreport(name string, while func() bool, change func(*talos.Observation)) {
	s.locked(func() {
		s.machine(name).Misread = func(o *talos.Observation) {
			if while() {
				change(o)
			}
		}
	})
}

func nodeNotReady(o *talos.Observation) { o.NodeReady = fact.No }

func TestContract_PlanSeesTheRevertOfAnUnreachableMachine(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.breakWith("valid", "w-2")
		s.eachSecond(func() {
			if m := s.machine("w-2"); m.Powered && m.Active.Has("valid") {
				m.PowerOff()
				m.Dead, m.TouchedAt, m.DownBy = true, time.Now(), ""
			}
		})
		s.commit(fileWith("valid"))
		s.apply(nil)
		require.Equal(t, []string{"cp-1", "w-1", "w-2"}, s.having("valid"))

		s.commit("")
		require.Regexp(t, `(?s)\d\. cp-1 reboots.*\d\. w-1 reboots`, s.applyPlanText())
		s.apply(nil)
		require.False(t, s.stopped)
		require.Equal(t, []string{"w-2"}, s.having("valid"))
	}, withoutAgent, func(s *scenario) { s.cluster.rollout = "maxUnavailableWorkers: 2" })
}

// The forecast does not know that the correction repairs w-1, so it reaches no other worker.
func TestContract_OneRunFinishesACorrection(t *testing.T) {
	t.Parallel()
	const setting = "vm.swappiness"
	play(t, 1, 3, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commit(sysctl(setting))
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.misreport("w-1", func() bool { return s.machine("w-1").Active.Has(setting) }, nodeNotReady)
		s.apply(nil)

		s.commit(sysctl("vm.overcommit_ratio"))
		require.Regexp(t, `this run may change the config of .*w-2, w-3 to match Git`, s.applyPlanText())
		s.requireApplied(clusterstate.ResultSuccess, "")
		require.False(t, s.stopped)
		require.Empty(t, s.having(setting))
	}, withoutAgent)
}

func TestContract_RevertReachesAMachineThatReturnsDuringTheRun(t *testing.T) {
	t.Parallel()
	for name, patch := range map[string]string{"live": sysctl(model.SettingCrashesPods), "reboot": fileWith(model.SettingCrashesPods)} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				s.commitToWorkers(patch)
				s.requireApplied(clusterstate.ResultFailure, "WorkloadsRegressed")
				m := s.machine(s.hurtMachines()[0])
				s.locked(func() {
					m.PowerOff()
					m.TouchedAt = time.Now()
				})
				returns := time.Now().Add(2 * time.Minute)
				s.eachSecond(func() {
					if !m.Powered && time.Now().After(returns) {
						m.PowerOn()
					}
				})

				s.commit("")
				s.requireApplied(clusterstate.ResultSuccess, "")
				require.False(t, s.stopped)
				require.True(t, time.Now().After(returns))
				require.Empty(t, s.having(model.SettingCrashesPods))
			}, withoutAgent, onTrial)
		})
	}
}

func TestContract_CoversWhatABriefFaultHidesFromTheForecast(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change      func(*scenario)
		fault       func(*talos.Observation)
		disruptions int
	}{
		"Talos":      {upgradeTalos, nodeNotReady, 6},
		"Kubernetes": {upgradeKubernetes, nodeNotReady, 0},
		"reboot":     {changeWithReboot, func(o *talos.Observation) { o.Stage = "" }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				c.change(s)
				require.NotContains(t, s.applyPlanText(), "this run may", "the steps are the whole difference")
				require.Len(t, s.applyTerms().Disruptions, c.disruptions)

				recovers := time.Now().Add(time.Minute)
				for _, name := range s.cluster.names() {
					s.misreport(name, func() bool { return time.Now().Before(recovers) }, c.fault)
				}
				require.Contains(t, s.applyPlanText(), "this run may")
				require.Len(t, s.applyTerms().Disruptions, c.disruptions, "nothing is listed twice")
				s.requireApplied(clusterstate.ResultSuccess, "")
				require.False(t, s.stopped)
			}, withoutAgent)
		})
	}
}

func TestContract_LeavesOutWhatThePolicyForbids(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		policy     func(*scenario)
		kubernetes bool
	}{
		"freeze": {func(s *scenario) { s.freezeFor(48 * time.Hour) }, false},
		"manual": {manualReboots, true},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				c.policy(s)
				s.bump("v1.13.7", "v1.36.3")
				changeWithReboot(s)
				terms := s.applyTerms()
				require.Empty(t, terms.Disruptions)
				require.Equal(t, c.kubernetes, len(terms.Steps) > 0)
				s.apply(nil)
				require.False(t, s.stopped)
			}, withoutAgent)
		})
	}
}
