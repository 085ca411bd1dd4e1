package soak

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

func (s *scenario) pauseMachine(name string) {
	s.cluster.paused = name
	s.push("paused: " + name)
}

// anyWorkersUnavailable keeps a paused worker's cordon from holding the others, so that only its failure can.
func anyWorkersUnavailable(s *scenario) { s.cluster.addRollout("maxUnavailableWorkers: 3") }

// fallBackAtWorker starts an upgrade whose image boots on the control plane, and on no worker.
func (s *scenario) fallBackAtWorker() {
	s.bump("v1.13.7", "v1.36.2")
	s.awaitCall("reboot", "cp-1")
	s.breakImage(":v1.13.7", model.ImageFallsBack)
}

// acceptAsPrinted follows the remedy that continues without a paused machine.
func (s *scenario) acceptAsPrinted() {
	s.t.Helper()
	held := valueToAccept(s.shownRemedies())
	require.NotEmpty(s.t, held, s.problems())
	s.acceptHold(s.cluster, held)
}

func TestPause_KeepsAFailedImageFromOtherMachines(t *testing.T) {
	t.Parallel()
	for name, moment := range map[string]func(*scenario){
		"after the failure": func(s *scenario) { s.awaitCluster("^RolledBack") },
		"during the boot": func(s *scenario) {
			s.awaitCall("reboot", "w-1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.fallBackAtWorker()
				moment(s)
				s.pauseMachine("w-1")
				s.sleep(20 * time.Minute)
				s.restartAgent()
				s.requireVerdict(clusterstate.ResultFailure, "RolledBack")
				require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("install"))

				s.breakImage(":v1.13.7", 0)
				s.acceptAsPrinted()
				s.sleep(20 * time.Minute)
				require.Equal(s.t, []string{"cp-1", "w-1", "w-2"}, s.calls("install"))
			}, unreported, anyWorkersUnavailable)
		})
	}
}

func TestPause_ThatEndsLeavesTheFailure(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.fallBackAtWorker()
		s.awaitCluster("^RolledBack")
		for _, name := range []string{"w-1", ""} {
			s.pauseMachine(name)
			s.sleep(20 * time.Minute)
		}
		s.requireVerdict(clusterstate.ResultFailure, "RolledBack")
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("install"))
		require.Empty(s.t, s.state().Machines["w-1"].HeldCommit)
	}, unreported, anyWorkersUnavailable)
}

func TestPause_LetsAnotherImageThrough(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.fallBackAtWorker()
		s.awaitCluster("^RolledBack")
		s.pauseMachine("w-1")
		s.sleep(5 * time.Minute)
		s.bump("v1.13.8", "v1.36.2")
		s.sleep(40 * time.Minute)
		require.Equal(s.t, "v1.13.8 v1.13.6 v1.13.8", s.each(func(m *model.Machine) string { return m.Version }))
	}, unreported, anyWorkersUnavailable)
}

func TestPause_OneAcceptanceCoversOneFailure(t *testing.T) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.fallBackAtWorker()
		s.awaitCluster("^RolledBack")
		s.pauseMachine("w-1")
		s.sleep(5 * time.Minute)
		s.acceptAsPrinted()
		s.awaitCluster("^RolledBack.*w-2")
		s.pauseMachine("w-2")
		s.sleep(30 * time.Minute)
		require.Equal(s.t, []string{"cp-1", "w-1", "w-2"}, s.calls("install"))
	}, unreported, anyWorkersUnavailable)
}

func TestPause_KeepsAFailedConfigFromOtherMachines(t *testing.T) {
	t.Parallel()
	broken := fileWith(model.SettingStopsBoot)
	for name, moment := range map[string]string{"after the rollback": "was rolled back", "during the rollback": "is being rolled back"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.changeDuringPause("", broken, s.workerNames()...)
				s.awaitStatus("w-1", moment)
				boot := s.machine("w-2").BootID()
				s.changeDuringPause("w-1", broken, s.workerNames()...)
				s.sleep(30 * time.Minute)
				s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
				require.Equal(s.t, boot, s.machine("w-2").BootID())
				require.NotEmpty(s.t, valueToAccept(s.shownRemedies()), s.problems())

				s.changeDuringPause("", fileWith("valid"), s.workerNames()...)
				s.awaitReady()
			}, unreported, anyWorkersUnavailable)
		})
	}
}

func TestPause_OutlastsAnUnrelatedCommit(t *testing.T) {
	t.Parallel()
	broken := fileWith(model.SettingStopsBoot)
	for name, moment := range map[string]string{"after the rollback": "was rolled back", "during the rollback": "is being rolled back"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.changeDuringPause("", broken, s.workerNames()...)
				s.awaitStatus("w-1", moment)
				boot := s.machine("w-2").BootID()
				s.changeDuringPause("w-1", broken, s.workerNames()...)
				s.sleep(10 * time.Minute)
				s.fleet.bad[sharedPatch] = "machine: {sysctls: {net.core.somaxconn: '4096'}}"
				s.push("an unrelated setting")
				s.sleep(40 * time.Minute)
				s.awaitStatus("w-1", "must test the newer one")

				unrelated := s.fleet.bad[sharedPatch]
				clear(s.fleet.bad)
				s.cluster.paused = ""
				s.patchOnly(broken, s.workerNames()...)
				s.fleet.bad[sharedPatch] = unrelated
				s.push("the pause ends")
				s.sleep(90 * time.Minute)
				require.Equal(s.t, boot, s.machine("w-2").BootID())
				require.False(s.t, s.machine("w-1").Active.Has(model.SettingStopsBoot))
			}, unreported, anyWorkersUnavailable)
		})
	}
}

func TestPause_OfADeadMachineLetsAnAcceptedCorrectionThrough(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.changeDuringPause("", fileWith(model.SettingStopsBoot), s.workerNames()...)
		s.awaitStatus("w-1", "is being rolled back")
		s.power(false, "w-1")
		s.changeDuringPause("w-1", fileWith("valid"), s.workerNames()...)
		s.sleep(30 * time.Minute)
		s.acceptAsPrinted()
		s.sleep(30 * time.Minute)
		require.True(s.t, s.machine("w-2").Active.Has("valid"))
	}, unreported, anyWorkersUnavailable)
}

func TestPause_BeforeTheDeadlineKeepsAConfigFromOtherMachines(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ patch, call string }{
		"during the boot": {fileWith(model.SettingStopsBoot), "reboot"},
		"during the try":  {"machine: {sysctls: {" + model.SettingLocksOut + ": '1'}}", "config-try"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.changeDuringPause("", test.patch, s.workerNames()...)
				s.awaitCall(test.call, "w-1")
				s.sleep(20 * time.Second)
				s.changeDuringPause("w-1", test.patch, s.workerNames()...)
				s.sleep(40 * time.Minute)
				s.requireVerdict(clusterstate.ResultFailure, "RolloutStopped")
				require.Equal(s.t, []string{"w-1"}, s.calls(test.call))
				require.NotEmpty(s.t, valueToAccept(s.shownRemedies()), s.problems())

				s.changeDuringPause("", fileWith("valid"), s.workerNames()...)
				s.awaitReady()
			}, unreported, anyWorkersUnavailable)
		})
	}
}

func TestPause_DuringAChangeThatWorksStopsNoOtherMachine(t *testing.T) {
	t.Parallel()
	for call, patch := range map[string]string{"reboot": fileWith("valid"), "config-try": "machine: {sysctls: {vm.swappiness: '1'}}"} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			play(t, 1, 2, func(s *scenario) {
				s.changeDuringPause("", patch, s.workerNames()...)
				require.True(s.t, s.until(10*time.Minute, func() bool { return len(s.calls(call)) > 0 }))
				s.changeDuringPause("w-1", patch, s.workerNames()...)
				s.sleep(40 * time.Minute)
				require.Equal(s.t, []string{"w-1", "w-2"}, s.calls(call))
				require.NotEqual(s.t, clusterstate.ResultFailure, s.read().Sync.Result)
			}, unreported, anyWorkersUnavailable)
		})
	}
}
