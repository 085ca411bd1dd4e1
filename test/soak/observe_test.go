package soak

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// enterObserveMode returns a function that lists the mutating calls since the mode took effect.
func (s *scenario) enterObserveMode() (calls func() []string) {
	s.setSpec(observeSpec)
	s.await("observe mode", func(state *clusterstate.State) bool { return state.Observing })
	return s.callsFromNow()
}

func (s *scenario) callsFromNow() func() []string {
	since := time.Now()
	return func() (calls []string) {
		s.locked(func() {
			for _, call := range s.cluster.c.Journal {
				if call.At.After(since) {
					calls = append(calls, call.Method+" "+call.Machine.Name)
				}
			}
		})
		return calls
	}
}

// editByHand replaces text in a machine's config, as another tool would.
func (s *scenario) editByHand(name, pattern, replacement string) {
	s.locked(func() {
		m := s.machine(name)
		config, err := model.ParseConfig(regexp.MustCompile(pattern).ReplaceAll(m.Active.Bytes, []byte(replacement)))
		require.NoError(s.t, err)
		require.NotEqual(s.t, m.Active.Bytes, config.Bytes)
		m.Active, m.Persistent, m.PersistentShown, s.w.editedByHand = config, config, true, true
	})
}

func TestObserve_ReportsAndChangesNothing(t *testing.T) {
	t.Parallel()
	play(t, 3, 2, func(s *scenario) {
		calls := s.enterObserveMode()
		s.notices(time.Minute)
		require.Equal(s.t, clusterstate.ResultObserved, s.read().Sync.Result)

		s.editByHand("w-1", `kernel.panic: "10"`, `kernel.panic: "11"`)
		text := s.expectNotices(time.Hour, `prod: w-1: the machine differs from Git \(DiffersFromGit\)`)
		require.Contains(s.t, text, "its config differs in machine.sysctls.kernel.panic")
		c := s.read()
		require.True(s.t, c.Ready, c.Message)
		require.Contains(s.t, c.Message, "different from Git: w-1")
		s.editByHand("w-1", `kernel.panic: "11"`, `kernel.panic: "10"`)
		s.expectNotices(time.Hour, "Resolved: .*differs from Git")

		s.bump("v1.13.7", "v1.36.3")
		s.commit(fileWith("valid"))
		require.Equal(s.t, "Healthy DiffersFromGit", s.problems())
		require.Regexp(s.t, `its config differs in .*; its versions differ \(.*v1.36.3`, s.read().Problems[0].Cause)
		require.Equal(s.t, clusterstate.ResultObserved, s.read().Sync.Result)

		require.Contains(s.t, s.blockers("ichor node reboot w-1 --cluster prod"), "observe mode")
		reboot := s.signAction("reboot", "w-1", "")
		require.Equal(s.t, "ObserveMode", s.awaitOperation(reboot, clusterstate.OperationRefused).Refusal)
		s.signBackup()
		s.awaitOperation("op-2", clusterstate.OperationCompleted)

		s.power(false, "w-2")
		require.Equal(s.t, "Degraded machine/w-2 DiffersFromGit", s.problems())
		require.NotContains(s.t, s.read().Problems[0].Remedy, "--gone", "the removal would be refused")
		s.power(true, "w-2")
		s.sleep(time.Hour)
		require.Empty(s.t, calls())
		require.Less(s.t, time.Since(s.state().Backups[backupName].LastSuccess), 11*time.Minute)

		s.setSpec("")
		s.awaitUpgraded()
		require.Len(s.t, s.having("valid"), 5)
		require.Empty(s.t, s.state().Operations[0].Sent, "a refused operation stays refused")
	}, withBackups)
}

func TestObserve_TakesControlOnlyOfMatchingMachines(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.enterObserveMode()
		for _, name := range s.cluster.names() {
			s.editByHand(name, `(?m)^ +ichor.maesh.dev/state: .*\n`, "")
		}
		s.loseState() // The cluster now looks imported.
		calls := s.callsFromNow()
		require.Equal(s.t, "Healthy", s.problems())
		require.Contains(s.t, s.read().Message, "observe mode: 3 machines are in sync with Git")

		s.editByHand("w-1", `kernel.panic: "10"`, `kernel.panic: "11"`)
		s.power(false, "w-2")
		require.Equal(s.t, "Degraded machine/w-2 DiffersFromGit", s.problems())
		s.power(true, "w-2")
		s.awaitReady()
		require.Empty(s.t, calls())

		s.setSpec("")
		s.awaitStatus("w-1", "^Adopting")
		s.sleep(time.Hour)
		require.NotContains(s.t, calls(), "ApplyConfiguration w-1", "it matched earlier, but another tool has changed it since")
		require.Contains(s.t, calls(), "ApplyConfiguration w-2")
	})
}

func TestObserve_BootstrapsNothing(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.sleep(time.Hour)
		require.Empty(s.t, s.cluster.c.Journal)
		require.Empty(s.t, s.state().Origin)
		s.setSpec("")
		s.awaitReady()
	}, beforeReady, func(s *scenario) { s.cluster.spec = observeSpec })
}

// drainingWork starts each kind of work that cordons a machine.
var drainingWork = map[string]func(*scenario){
	"rollout":   func(s *scenario) { s.commit(fileWith("valid")) },
	"upgrade":   func(s *scenario) { s.bump("v1.13.7", "v1.36.2") },
	"operation": func(s *scenario) { s.signAction("reboot", "w-1", "") },
}

// interruptDrain enters observe mode while w-1 is cordoned, and requires that only the uncordon follows.
func (s *scenario) interruptDrain(work string, entering func()) {
	release := s.holdDrain("w-1")
	drainingWork[work](s)
	s.await("the cordon", func(*clusterstate.State) bool { return s.machine("w-1").Node.Unschedulable })
	entering()
	calls := s.enterObserveMode()
	release()
	s.sleep(30 * time.Minute)
	require.Empty(s.t, slices.DeleteFunc(calls(), func(call string) bool { return call == "Uncordon w-1" }))
	require.Empty(s.t, s.each(cordonOf))
	require.Nil(s.t, s.state().Lock)
}

func TestObserve_EndsWorkInProgress(t *testing.T) {
	t.Parallel()
	for work := range drainingWork {
		t.Run(work, func(t *testing.T) {
			play(t, 1, 2, func(s *scenario) {
				s.interruptDrain(work, func() {})
				s.setSpec("")
				if work == "operation" {
					s.sleep(10 * time.Minute)
					require.Empty(s.t, s.calls("reboot"), "it needs a new signature")
					s.control(s.cluster, s.awaitOperation("op-1", clusterstate.OperationPaused), true, "")
					s.awaitOperation("op-1", clusterstate.OperationCompleted)
				}
				s.awaitUpgraded()
				require.Contains(s.t, s.calls("reboot"), "w-1")
			})
		})
	}
}

func TestObserve_AgentKilled(t *testing.T) {
	t.Parallel()
	for work := range drainingWork {
		atEachPoint(t, "observe mode during a drain, "+work, 2, func(t *testing.T, n int) (killed bool) {
			play(t, 1, 2, func(s *scenario) {
				first := s.hosts[0].process
				s.interruptDrain(work, func() { killAtEffect(first, n) })
				killed = first.isDead()
				require.True(s.t, killed || n > 2, "the crash points were not reached")
			})
			return killed
		})
	}
}

func TestObserveHistories(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 3; seed++ {
		options := Options{Observe: true, Restores: seed == 1, Strict: true}
		result := history(t, seed, sharedKeys(t), options)
		require.False(t, result.Failed(), "%s\n%q %q\nreplay it with: %s", result.History, result.Broken, result.Unsettled, command(seed, options))
	}
}

func TestObserve_DoesNotAskForAControlPlane(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.die("cp-3")
		s.awaitStatus("cp-3", "^Unreachable")
		s.promptly(s.follow("remove cp-3 --gone"))
		require.Contains(s.t, s.awaitProblem("EtcdMembersMissing", 10*time.Minute).Remedy, "approve")
		s.enterObserveMode()
		s.awaitReady()
		missing := s.awaitProblem("EtcdMembersMissing", 10*time.Minute)
		require.Contains(s.t, missing.Cause, "spec.controlPlane.count is 3")
		require.NotContains(s.t, missing.Remedy, "approve")
	})
}
