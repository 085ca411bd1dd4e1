package soak

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// requireLeftToPerson requires that a run ends soon after its last call, with a status that has the
// text, and that it has left nothing for a second run.
func (s *scenario) requireLeftToPerson(text string) {
	s.t.Helper()
	active := time.Now()
	c := s.apply(nil)
	s.locked(func() {
		journal := s.cluster.c.Journal
		if last := journal[len(journal)-1].At; last.After(active) {
			active = last
		}
	})
	require.Less(s.t, time.Since(active), 8*time.Minute, c.Sync.Message)
	require.Equal(s.t, clusterstate.ResultPending, c.Sync.Result, c.Sync.Message)
	messages := c.Sync.Message
	for _, m := range c.Machines {
		messages += "\n" + m.Message
	}
	require.Contains(s.t, messages, text)
	require.Empty(s.t, s.each(cordonOf))

	changes := []string{"config-try", "reboot", "install", "set-image"}
	before, start := s.journal(changes...), time.Now()
	s.apply(nil)
	require.Less(s.t, time.Since(start), 2*time.Minute)
	require.Equal(s.t, before, s.journal(changes...))
}

func upgradeTalos(s *scenario)      { s.bump("v1.13.7", "v1.36.2") }
func upgradeKubernetes(s *scenario) { s.bump("v1.13.6", "v1.36.3") }

func changeWithReboot(s *scenario) {
	s.cluster.reboot++
	s.push("a change that needs a reboot")
}

func TestApply_DoesNotWaitForAPerson(t *testing.T) {
	t.Parallel()
	dedicate := func(s *scenario) { s.cluster.dedicated = true }
	freeze := func(s *scenario) { s.freezeFor(48 * time.Hour) }
	cordon := func(s *scenario) {
		s.setCordon("w-1", true, "")
		s.setCordon("w-2", true, "")
	}
	replace := func(s *scenario) {
		s.approveReplacement()
		s.requireLeftToPerson("2 control planes are approved")
	}
	wipeWorker := func(s *scenario) { s.resetToMaintenance(s.machine("w-1")) }
	closeGate := func(s *scenario) {
		s.setDatabase("ready: false")
		s.declare(databaseGate)
	}
	upgraded := func(s *scenario) {
		upgradeTalos(s)
		s.requireApplied(clusterstate.ResultSuccess, "")
	}
	revert := func(s *scenario) { s.bump("v1.13.6", "v1.36.2") }
	both := func(s *scenario) {
		upgradeTalos(s)
		changeWithReboot(s)
	}
	for name, c := range map[string]struct {
		workers      int
		hold, change func(*scenario)
		text         string
	}{
		"lone worker, upgrade":    {1, dedicate, upgradeTalos, "no other Ready machine"},
		"lone worker, reboot":     {1, dedicate, changeWithReboot, "no other Ready machine"},
		"lone worker, both":       {1, dedicate, both, "no other Ready machine"},
		"manual, reboot":          {2, manualReboots, changeWithReboot, "needs a reboot"},
		"manual, both":            {1, manualReboots, both, "with its upgrade"},
		"freeze, reboot":          {1, freeze, changeWithReboot, "freeze"},
		"freeze, Kubernetes":      {1, freeze, upgradeKubernetes, "freeze"},
		"cordons, upgrade":        {2, cordon, upgradeTalos, "is cordoned"},
		"cordons, reboot":         {2, cordon, changeWithReboot, "is cordoned"},
		"replacement, upgrade":    {1, replace, upgradeTalos, "count is 1"},
		"replacement, reboot":     {1, replace, changeWithReboot, "etcd has 2 members"},
		"wiped worker, upgrade":   {2, wipeWorker, upgradeTalos, "maintenance mode"},
		"reverted version":        {1, upgraded, revert, "newer version"},
		"gate times out, upgrade": {1, closeGate, upgradeTalos, "db"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(t, 1, c.workers, func(s *scenario) {
				s.requireApplied(clusterstate.ResultSuccess, "")
				c.hold(s)
				c.change(s)
				s.requireLeftToPerson(c.text)
			}, withoutAgent)
		})
	}
}

func TestApply_DoesNotWaitForALostEtcd(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.resetToMaintenance(s.machine("cp-1"))
		s.approveNow(s.machine("cp-1"))
		s.requireLeftToPerson("etcd")
		require.True(t, s.isConfigured(s.machine("cp-1")))
		require.Len(t, s.calls("bootstrap"), 1)
	}, withoutAgent)
}

func TestApply_DoesNotWaitBehindAPausedOperation(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.eachSecond(func() {
			if m := s.machine("w-1"); m.Powered && m.Stage == model.StageRebooting {
				m.PowerOff()
			}
		})
		first := s.signAction("reboot", "w-1", "")
		s.apply(nil)
		require.Equal(t, clusterstate.OperationPaused, s.operationNamed(first).Phase)

		second := s.signAction("reboot", "w-2", "")
		start := time.Now()
		s.apply(nil)
		require.Equal(t, clusterstate.OperationPending, s.operationNamed(second).Phase)
		require.Less(t, time.Since(start), 3*time.Minute)
	}, withoutAgent)
}

func TestApply_WaitsForWhatMayPass(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.setDatabase("ready: false")
		s.declare(strings.Replace(databaseGate, "5m", "1h", 1))
		time.AfterFunc(40*time.Minute, func() { s.setDatabase("ready: true") })
		changeWithReboot(s)
		s.requireApplied(clusterstate.ResultSuccess, "")

		s.power(false, "cp-3")
		upgradeTalos(s)
		start := time.Now()
		s.requireApplied(clusterstate.ResultPending, "Upgrading")
		require.InDelta(t, 22, time.Since(start).Minutes(), 2)
	}, withoutAgent)
}

func TestApply_CompletesTheShutdownOfAMachineThatIsBack(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		name := s.signAction("shutdown", "w-1", "")
		s.apply(nil)
		s.power(true, "w-1")
		s.sleep(10 * time.Minute)

		s.requireApplied(clusterstate.ResultSuccess, "")
		require.Empty(t, s.each(cordonOf))
		require.Equal(t, clusterstate.OperationCompleted, s.operationNamed(name).Phase)
	}, withoutAgent)
}

func TestApply_StaysCurrentDuringASlowSnapshot(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.notices(time.Hour)
		s.pushLive()
		var during *status.ClusterStatus
		ended := s.apply(func(p *process) {
			var watch func(string)
			watch = func(point string) {
				if !strings.Contains(point, "before put etcd-20") {
					p.after(1, watch)
					return
				}
				time.Sleep(10 * time.Minute)
				during = s.read()
			}
			p.after(1, watch)
		})
		require.NotNil(s.t, during, "the run has ended before its snapshot")
		require.Equal(s.t, "Healthy", during.Health.Status)
		require.Equal(s.t, clusterstate.ResultSuccess, during.Sync.Result, "the rollout has waited for the snapshot")
		require.Equal(s.t, "Succeeded", ended.Backups[0].Reason)
	}, withoutAgent, withBackups, unreported)
}
