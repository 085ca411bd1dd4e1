package soak

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

func TestFirstInstall_FailsAfterPartitioning(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(time.Minute)
		s.awaitStatus("cp-1", "^InstallFailed: .*exit code 1.*has not booted from its disk.*talosctl -n 10")
		s.sleep(time.Hour)
		require.Empty(s.t, s.calls("bootstrap"))
		require.False(s.t, s.state().Machines["cp-1"].Managed)
		require.NotContains(s.t, statetest.Message(s.state().Ready), "not configured by this Ichor instance")
	}, asReference, func(s *scenario) {
		s.unready, s.unreported, s.machine("cp-1").InstallFailsLate = true, true, true
		s.breakImage(":"+s.cluster.versions.talos, model.ImageFailsInstall)
	})
}

// withSlowEtcd leaves a minute between the Talos API and etcd at each boot.
func withSlowEtcd(s *scenario) {
	s.machine("cp-1").Delays = map[string]time.Duration{"mount": time.Minute, "booting": time.Minute}
}

func TestUpgrade_FallbackAdvisesNoRestore(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.locked(func() {
			s.w.onWrite = func(state *clusterstate.State) {
				if strings.Contains(statetest.Message(state.Ready)+statetest.Describe(state.Machines["cp-1"].Conditions), "lost quorum") {
					s.w.monitor.breach("the boot was taken for a loss of quorum: %s", statetest.Message(state.Ready))
				}
			}
		})
		s.breakImage(":v1.13.7", model.ImageFallsBack)
		s.bump("v1.13.7", "v1.36.2")
		s.awaitCluster("^RolledBack: ")
		s.sleep(5 * time.Minute)
		require.Contains(s.t, statetest.Describe(s.state().Machines["cp-1"].Conditions), "talosctl -n "+s.machine("cp-1").IP+" rollback")
		remedies := s.read().Problems[0].Remedies
		require.Len(s.t, remedies, 4, "the revert and the correction precede one remedy for each result of the check")
		require.Regexp(s.t, "^revert the commit .*detach any boot media from cp-1, then reboot cp-1 at its console, .*, then if that was preselected, .*--boot-entry-checked[^']*'; "+
			"if the menu preselected the other system, run 'talosctl .* rollback', then run .*--boot-entry-checked", s.read().Problems[0].Remedy)
	}, withSlowEtcd)
}

func TestQuorum_NoRestoreIsOfferedDuringABoot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.power(false, "cp-1")
		s.sleep(10 * time.Minute)
		s.power(true, "cp-1")
		s.awaitStatus("cp-1", "boot")
		conditions := statetest.Describe(s.state().Machines["cp-1"].Conditions)
		require.Contains(s.t, conditions, "wait for the boot of cp-1")
		require.NotContains(s.t, conditions, "ichor restore")
		s.awaitReady()
	}, withSlowEtcd, withBackups)
}

func TestQuorum_BootAfterAPowerCutIsNoLoss(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.power(false, "cp-1")
		s.power(true, "cp-1")
		require.True(s.t, s.until(time.Hour, func() (booting bool) {
			s.locked(func() { booting = s.machine("cp-1").Stage == model.StageBooting })
			return booting
		}))
		s.sleep(20 * time.Second)
		status, _ := s.readObserving()
		require.NotEmpty(s.t, status.Problems)
		require.NotRegexp(s.t, "quorum|ichor restore", fmt.Sprint(status.Problems))
	}, withSlowEtcd, withBackups, withoutAgent)
}

func TestBackup_WaitsForAPlannedReboot(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.sleep(time.Until(time.Now().Truncate(10 * time.Minute).Add(20*time.Minute - 45*time.Second)))
		due := time.Now()
		s.pushReboot()
		s.requireSuccess()
		s.sleep(time.Minute)
		backup := s.state().Backups[backupName]
		require.Zero(s.t, backup.Failures, display.Text(backup.LastError))
		require.True(s.t, backup.LastSuccess.After(due))
	}, withSlowEtcd, withBackups)
}
