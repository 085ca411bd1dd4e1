package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// settleCommit waits until the newest commit has a result, or has been pending for 25 minutes.
func (s *scenario) settleCommit() (got clusterstate.CommitOutcome) {
	for range 50 {
		s.sleep(30 * time.Second)
		if got = s.read().OutcomeOf(s.w.git.Tip()); got.Result != clusterstate.ResultPending {
			break
		}
	}
	return got
}

func (s *scenario) harmWorkers(patch string) {
	s.commitToWorkers(patch)
	s.settleCommit()
}

func (s *scenario) unrelatedCommits(count int) {
	for range count {
		s.pushLive()
		s.settleCommit()
	}
}

// everydayHolds run on one control plane and four workers. Each ends with a commit.
var everydayHolds = map[string]func(*scenario){
	"revert": func(s *scenario) {
		s.harmWorkers(sysctl(model.SettingCrashesPods))
		s.commit("")
	},
	"correction": func(s *scenario) {
		s.harmWorkers(sysctl(model.SettingCrashesPods))
		s.commitToWorkers(sysctl("vm.swappiness"))
	},
	"bot then revert": func(s *scenario) {
		s.harmWorkers(sysctl(model.SettingCrashesPods))
		s.unrelatedCommits(3)
		s.commit("")
	},
	"bot before and after": func(s *scenario) {
		s.pushLive()
		s.awaitPassed(s.workerNames()...)
		s.harmWorkers(sysctl(model.SettingCrashesPods))
		s.unrelatedCommits(3)
		s.commit("")
	},
	"shared dependency": func(s *scenario) {
		web := s.startWeb(4)
		s.eachSecond(func() {
			down := s.machine("w-1").Hurt() != ""
			web.FailWhere(func(int, *model.Machine, time.Duration) bool { return down })
		})
		s.harmWorkers(sysctl(model.SettingLosesDriver))
		s.unrelatedCommits(3)
		s.commit("")
	},
	"older cause": func(s *scenario) {
		s.startWeb(4)
		s.commit(apiServerFlag(model.FlagRefusesPods))
		s.settleCommit()
		s.patchOnly(fileWith("valid"), s.workerNames()...)
		s.push("a file for the workers")
		s.settleCommit()
		delete(s.fleet.bad, controlPlanePatch)
		s.push("the revert of the first commit")
	},
	"late damage": func(s *scenario) {
		s.startWeb(4)
		s.commitToWorkers(sysctl(model.SettingFailsLate))
		s.awaitPassed(s.workerNames()...)
		s.showFault()
		s.settleCommit()
		s.commitToWorkers(sysctl("vm.swappiness"))
	},
	"dead worker live": func(s *scenario) {
		s.harmWorkers(sysctl(model.SettingCrashesPods))
		s.die("w-4")
		s.sleep(2 * time.Minute)
		s.commit("")
	},
	"dead worker reboot": func(s *scenario) {
		s.harmWorkers(fileWith(model.SettingCrashesPods))
		s.die("w-4")
		s.sleep(2 * time.Minute)
		s.commit("")
		s.sleep(20 * time.Minute)
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"), "only the change has rebooted it")
		require.Regexp(s.t, "w-4 is unreachable .* raise spec.rollout.maxUnavailableWorkers", statetest.Message(s.state().Machines["w-1"].Ready))
		s.cluster.addRollout("maxUnavailableWorkers: 2")
		s.push("the printed remedy")
	},
}

func TestEverydayHolds(t *testing.T) {
	t.Parallel()
	for name, script := range everydayHolds {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 4, func(s *scenario) {
				script(s)
				if name != "late damage" {
					require.LessOrEqual(t, len(s.hurtMachines()), 1)
				}
				got := s.settleCommit()
				require.Empty(t, s.hurtMachines())
				if !strings.HasPrefix(name, "dead") {
					require.Equal(t, clusterstate.ResultSuccess, got.Result, got.Message)
				}
			}, withHiddenFault, unreported)
		})
	}
}
