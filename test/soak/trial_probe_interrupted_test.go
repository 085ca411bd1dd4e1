package soak

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// In these scenarios, something keeps a probe from reaching its result.

func (s *scenario) describeCommit() string {
	got := s.read().OutcomeOf(s.w.git.Tip())
	return fmt.Sprintf("%s %s: %s\nproblems: %s\nremedies: %s\n%s", got.Result, got.Reason, got.Message, s.problems(), s.shownRemedies(), s.describeMachines())
}

// awaitRunningProbe returns within a second of the start of the probe that follows a change.
func (s *scenario) awaitRunningProbe() {
	for start := time.Now(); ; time.Sleep(200 * time.Millisecond) {
		require.Less(s.t, time.Since(start), time.Hour)
		t := s.state().Trial
		if t != nil && len(t.Findings) > 0 && t.Findings[0].Name == "new-pods" {
			return
		}
	}
}

func TestNewPods_OtherWorkDuringAProbe(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*scenario){
		"observe mode": func(s *scenario) {
			s.cluster.spec = observeSpec
			s.commitToWorkers(sysctl(swappiness))
			s.sleep(30 * time.Minute)
			s.cluster.spec = ""
			s.commitToWorkers(sysctl(swappiness))
		},
		"shutdown": func(s *scenario) { s.powerCycleCluster(s.signClusterShutdown(s.cluster)) },
		"removal": func(s *scenario) {
			s.die("w-1")
			s.sleep(5 * time.Minute)
			s.awaitOperation(s.signAction("remove", "w-1", "    gone: true\n"), clusterstate.OperationCompleted)
			clear(s.fleet.bad)
			s.deleteFile("w-1")
			s.commitToWorkers(sysctl(swappiness))
		},
		"alarm": func(s *scenario) {
			s.fill(99)
			s.sleep(20 * time.Minute)
			s.raiseQuota()
		},
		"restore": func(s *scenario) {
			require.True(s.t, s.restore(s.cluster, 0, ""))
			s.awaitOperation("op-1", clusterstate.OperationCompleted)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tryChange(t, 2, func(s *scenario) {
				s.awaitFirstSnapshot()
				s.commitToWorkers(sysctl(swappiness))
				s.awaitRunningProbe()
				s.hosts[0].process.kill("for a restart")
				act(s)
				require.True(t, s.succeedsWithin(time.Hour), s.describeCommit())
			}, unreported, withBackups)
		})
	}
}

// Pods that cannot start count towards the Node's limit, so the fault itself can prevent the next probe.
func TestNewPods_FullNodeEndsNoHold(t *testing.T) {
	tryChange(t, 2, func(s *scenario) {
		s.commitToWorkers(lowPodLimit)
		s.requireVerdict(clusterstate.ResultSuccess, "")
		s.commitToWorkers("machine: {kubelet: {extraConfig: {maxPods: 3}}, sysctls: {" + model.SettingStopsSandboxes + ": '1'}}")
		require.Contains(t, s.requireRegressed(), "a new pod does not start on w-1")
		s.startWorkload(model.Workload{Name: "batch", Pinned: "w-1"}, 2)
		s.sleep(30 * time.Minute)
		require.NotContains(t, s.having(model.SettingStopsSandboxes), "w-2", s.describeCommit())
	}, unreported)
}
