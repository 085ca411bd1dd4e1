package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
)

const (
	noForwarding = "machine: {sysctls: {" + model.Forwarding + ": '0'}}"
	overwritten  = "failed while sysctl net.ipv4.ip_forward was in effect on w-1, and another program has overwritten that setting since"
)

func failingAfter(delay time.Duration) func(*scenario) {
	return func(s *scenario) { s.cluster.c.LateAfter = delay }
}

func (s *scenario) awaitFindingOf(name string) {
	s.t.Helper()
	s.await("a finding", func(state *clusterstate.State) bool {
		return state.Trial != nil && len(state.Trial.Findings) > 0 && state.Trial.Findings[0].Name == name
	})
}

// startPodOn makes the CNI plugin overwrite a machine's sysctls.
func (s *scenario) startPodOn(name string) {
	s.startWorkload(model.Workload{Name: "debug", Pinned: name}, 1)
}

func TestKernel_OverwriteEndsNoHold(t *testing.T) {
	t.Parallel()
	for name, moment := range map[string]func(*scenario){
		"at once":          func(s *scenario) { s.awaitFindingOf("shop/web") },
		"after the report": func(s *scenario) { s.requireRegressed() },
		"without an agent": func(s *scenario) {
			s.awaitFindingOf("shop/web")
			s.hosts[0].process.kill("for a restart")
		},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				web := s.startWeb(4)
				s.commitToWorkers(noForwarding)
				moment(s)
				s.startPodOn("w-1")
				s.sleep(time.Minute)
				s.locked(func() { require.False(t, web.HasHurtPod()) })
				require.Contains(t, s.requireRegressed(), overwritten)
				s.unrelatedCommits(1)
				require.Equal(t, []string{"w-1"}, s.having(model.Forwarding))
				s.commit("")
				s.requireSuccessWith(web)
			}, failingAfter(10*time.Second))
		})
	}
}

func TestKernel_OtherEndsOfTheHold(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*scenario){
		"correction": func(s *scenario) { s.commitToWorkers("machine: {sysctls: {" + model.Forwarding + ": '1'}}") },
		"ignore":     func(s *scenario) { s.ignoreWorkloads(model.Forwarding) },
		"accept":     (*scenario).acceptAsPrinted,
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 1, func(s *scenario) {
				s.startWeb(2)
				s.commitToWorkers(noForwarding)
				s.awaitFindingOf("shop/web")
				s.startPodOn("w-1")
				require.Contains(t, s.requireRegressed(), "add net.ipv4.ip_forward to spec.rollout.workloads.ignore")
				end(s)
				s.sleep(time.Minute)
				s.awaitReady()
				s.requireVerdict(clusterstate.ResultSuccess, "")
			}, failingAfter(10*time.Second), unreported)
		})
	}
}

// The probe pod overwrites the setting too. Whenever the pods begin to fail, the commit must not succeed.
func TestKernel_ProbeHidesNoHarm(t *testing.T) {
	t.Parallel()
	for _, delay := range []time.Duration{10 * time.Second, 33 * time.Second, 36 * time.Second, 80 * time.Second} {
		for name, workers := range map[string]int{"one worker": 1, "two workers": 2} {
			t.Run(name+" after "+delay.String(), func(t *testing.T) {
				tryChange(t, workers, func(s *scenario) {
					s.startWeb(4)
					s.commitToWorkers(noForwarding)
					s.requireRegressed()
				}, failingAfter(delay))
			})
		}
	}
}

func TestKernel_OverwriteAloneFailsNothing(t *testing.T) {
	t.Parallel()
	const setting = "sysctls: {" + model.HarmlessForwarding + ": '0'}"
	for name, patch := range map[string]string{
		"live":    "machine: {" + setting + "}",
		"at boot": "machine: {" + setting + ", files: [{path: /var/f, op: create, permissions: 0o644, content: a}]}",
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWeb(4)
				s.forbidHolds()
				s.commitToWorkers(patch)
				s.awaitPassed("w-1")
				s.startPodOn("w-1")
				require.Empty(t, s.requireVerdict(clusterstate.ResultSuccess, ""))
			})
		})
	}
}

func TestKernel_RecoveryWithTheSettingInEffectEndsTheHold(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		web := s.startWeb(4)
		s.commitToWorkers("machine: {sysctls: {" + model.HarmlessForwarding + ": '0'}}")
		s.awaitCallTo("config-try", "w-1")
		s.locked(func() {
			web.FailWhere(func(_ int, on *model.Machine, _ time.Duration) bool { return on.Name == "w-1" })
		})
		s.awaitFindingOf("shop/web")
		s.sleep(time.Minute)
		s.locked(func() { web.FailWhere(func(int, *model.Machine, time.Duration) bool { return false }) })
		s.requireSuccessWith(web)
	}, unreported)
}

// The second commit guesses the wrong setting, and leaves the harmful one in Git.
func TestKernel_WrongFixEndsNoHold(t *testing.T) {
	t.Parallel()
	patch := func(level int) string {
		return fmt.Sprintf("machine: {sysctls: {%s: '0'}, kubelet: {extraArgs: {v: '%d'}}}", model.Forwarding, level)
	}
	for _, workers := range []int{1, 2} {
		t.Run(fmt.Sprint(workers), func(t *testing.T) {
			tryChange(t, workers, func(s *scenario) {
				s.startWeb(4)
				s.commitToWorkers(patch(1))
				s.awaitFindingOf("shop/web")
				s.startPodOn("w-1")
				require.Contains(t, s.requireRegressed(), overwritten)
				s.commitToWorkers(patch(2))
				require.False(t, s.succeedsWithin(20*time.Minute), "the commit succeeds with the harmful setting")
				require.Equal(t, []string{"w-1"}, s.having(model.Forwarding))
			}, failingAfter(10*time.Second), unreported)
		})
	}
}

// A failed correction is rolled back, so the overwritten setting keeps its harmful value.
func TestKernel_RolledBackFixEndsNoHold(t *testing.T) {
	patch := func(value, flags string) string {
		return fmt.Sprintf("machine: {sysctls: {%s: '%s'}, kubelet: {extraArgs: {%s}}}", model.Forwarding, value, flags)
	}
	tryChange(t, 2, func(s *scenario) {
		s.startWeb(4)
		s.commitToWorkers(patch("0", "v: '1'"))
		s.awaitFindingOf("shop/web")
		s.startPodOn("w-1")
		require.Contains(t, s.requireRegressed(), overwritten)
		s.commitToWorkers(patch("1", model.FlagStopsKubelet+": '1'"))
		s.sleep(20 * time.Minute)
		s.startWorkload(model.Workload{Name: "other", Pinned: "w-1"}, 1) // The rollback has set the value again.
		s.commitToWorkers(patch("0", "v: '2'"))
		require.False(t, s.succeedsWithin(20*time.Minute), s.describeCommit())
		require.NotContains(t, s.having(model.Forwarding), "w-2", s.describeCommit())
	}, failingAfter(10*time.Second), unreported)
}

func TestKernel_UnreadConfigEndsNoHold(t *testing.T) {
	t.Parallel()
	for name, overwrittenFirst := range map[string]bool{"after the overwrite": true, "during the overwrite": false} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.startWeb(4)
				s.commitToWorkers(noForwarding)
				s.awaitFindingOf("shop/web")
				if overwrittenFirst {
					s.startPodOn("w-1")
					s.requireRegressed()
				}
				readable := time.Now().Add(90 * time.Second)
				s.misreport("w-1", func() bool { return time.Now().Before(readable) }, func(o *talos.Observation) {
					o.Active = nil
					o.ActiveDigest = ""
				})
				if !overwrittenFirst {
					s.startPodOn("w-1")
				}
				s.sleep(30 * time.Minute)
				require.Equal(t, []string{"w-1"}, s.having(model.Forwarding), s.describeCommit())
				s.commit("")
				require.True(t, s.succeedsWithin(time.Hour), s.describeCommit())
			}, failingAfter(10*time.Second), unreported)
		})
	}
}
