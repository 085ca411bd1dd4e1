package soak

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// The agent forgets the config that worked, so it cannot roll back. No commit may excuse that.
func TestRules_FindAnAgentThatLeavesAMachineBroken(t *testing.T) {
	t.Parallel()
	correctWrongly := func(s *scenario) { s.commitToWorkers(fileWith("again-" + model.SettingStopsBoot)) }
	for name, test := range map[string]struct {
		then func(*scenario)
		// rollsBackOnce lets the agent forget only the config before the second one.
		rollsBackOnce bool
	}{
		"no commit":          {then: func(*scenario) {}},
		"a wrong correction": {then: correctWrongly},
		"another harm": {then: func(s *scenario) {
			clear(s.fleet.bad)
			s.cluster.harmful = harmful{patch: kubeletFlag(model.FlagStopsKubelet), pool: s.workerNames()}
			s.push("another harm")
		}},
		"after a rollback": {then: correctWrongly, rollsBackOnce: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var forgets atomic.Bool
			forgets.Store(!test.rollsBackOnce)
			play(t, 1, 1, func(s *scenario) {
				s.sleep(3 * steady)
				s.commitToWorkers(fileWith(model.SettingStopsBoot))
				s.awaitCallTo("reboot", "w-1")
				s.sleep(5 * time.Minute)
				test.then(s)
				if test.rollsBackOnce {
					require.True(t, s.until(time.Hour, func() bool { return s.rebootsOf("w-1") == 2 }))
					forgets.Store(true)
				}
				s.sleep(repairLimit + 10*time.Minute)
				s.requireBreaches(ruleRepair, "w-1 responds and still has")
			}, func(s *scenario) {
				s.w.sabotage = writing(func(state *clusterstate.State) {
					if r := statetest.Alone(state).Rollout; r != nil && statetest.Alone(state).Rollback == nil && r.Phase == "reboot" && forgets.Load() {
						r.From = ""
					}
				})
			})
		})
	}
}
