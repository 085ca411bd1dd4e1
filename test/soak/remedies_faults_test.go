package soak

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// shownRemedies returns the remedies that the terminal shows.
func (s *scenario) shownRemedies() (text string) {
	c := s.read()
	for _, p := range c.Roots() {
		text += p.Remedy + "\n"
	}
	return text
}

func (s *scenario) awaitFirstSnapshot() {
	s.await("a snapshot", func(state *clusterstate.State) bool { return len(state.Backups[backupName].Snapshots) > 0 })
}

func TestRemedies_RevertDoesNotResumeARestore(t *testing.T) {
	t.Parallel()
	play(t, 1, 0, func(s *scenario) {
		s.awaitFirstSnapshot()
		s.commit(fileWith(model.SettingStopsBoot))
		s.awaitCall("reboot", "cp-1")
		s.sleep(5 * time.Minute)
		require.True(s.t, s.restore(s.cluster, 0, ""))
		s.commit("")
		first := s.awaitOperation("op-1", clusterstate.OperationPaused).Failure.Remedies()[0]
		s.awaitStatus("cp-1", "^Ready")
		require.False(s.t, first.Runs("ichor", "operation", "resume"), "that would restore over a healthy etcd")
		require.Nil(s.t, s.state().LastRestore)
	}, withBackups)
}

func TestOwnRun_AfterAnAgentDied(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		agent := s.hosts[0].start()
		s.awaitReady()
		s.sleep(20 * time.Minute)
		s.fleet.bad["README.md"] = "text"
		s.push("docs")
		s.sleep(2 * time.Minute)
		agent.kill("with its host")
		s.sleep(10 * time.Minute)
		applied := s.read().Revision.Applied // The CLI's appliedBase reads this.
		op := s.operationInGit(s.signAction("reboot", "w-1", ""))
		s.w.foreground = func(ctx context.Context, p *process) {
			_, err := p.agent.ApplyRun(ctx, reconcile.Run{Commit: applied, OperationsFrom: s.w.git.Tip(), Clusters: []string{"prod"},
				Operations: []string{operation.Digest(op.Raw)}, Progress: func(reconcile.ClusterReport) {}})
			require.NoError(s.t, err)
		}
		<-s.hosts[0].start().done
		require.Equal(s.t, []string{"w-1"}, s.calls("reboot"))
	}, withoutAgent, unreported)
}

func TestRemedies_WithSeveralFaults(t *testing.T) {
	t.Parallel()
	fill := func(s *scenario) { s.fill(40) }
	for _, c := range []struct {
		name                   string
		controlPlanes, workers int
		cause                  func(*scenario)
		want, unwanted         string
	}{
		{"full etcd and dead member", 3, 0, func(s *scenario) {
			s.die("cp-3")
			fill(s)
			s.sleep(10 * time.Minute)
		}, "remove cp-3 --gone", ""},
		{"full etcd and damaged member", 3, 0, func(s *scenario) {
			s.damageEtcd("cp-3")
			s.sleep(10 * time.Minute)
			fill(s)
			s.sleep(5 * time.Minute)
		}, "rejoin cp-3", ""},
		{"bad upgrade of the only control plane", 1, 0, func(s *scenario) {
			s.breakImage(":v1.13.7", model.ImageNeverReady)
			upgradeTalos(s)
		}, "--allow-downgrade", "ichor restore"},
		{"bad upgrade is reverted", 1, 1, func(s *scenario) {
			s.breakImage(":v1.13.7", model.ImageNeverReady)
			upgradeTalos(s)
			s.sleep(35 * time.Minute)
			s.bump("v1.13.6", "v1.36.2")
		}, "--allow-downgrade", "revert"},
		{"bad etcd flag", 1, 0, func(s *scenario) {
			s.commit("cluster: {etcd: {extraArgs: {" + model.FlagStopsEtcd + ": 'true'}}}")
		}, "git revert", "ichor restore"},
		{"death of the rolled back worker", 1, 2, func(s *scenario) {
			s.commitToWorkers(sysctl(model.SettingLocksOut))
			s.sleep(30 * time.Minute)
			s.die("w-1")
		}, "power", ""},
		{"death behind a blocked drain", 1, 2, func(s *scenario) {
			s.holdDrain("w-1")
			s.awaitOperation(s.signAction("reboot", "w-1", ""), clusterstate.OperationPaused)
			s.die("w-1")
		}, "remove w-1 --gone", ""},
		{"a budget stops a rollout", 1, 2, func(s *scenario) {
			s.holdDrain("w-1")
			changeWithReboot(s)
			s.sleep(time.Hour)
		}, "let its pods be evicted", "reboot w-1 --cluster prod'"},
		{"survivor has the only data", 3, 0, func(s *scenario) {
			s.resetToMaintenance(s.machine("cp-2"))
			s.resetToMaintenance(s.machine("cp-3"))
		}, "", "(?m)^reset the other"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			play(t, c.controlPlanes, c.workers, func(s *scenario) {
				c.cause(s)
				s.sleep(35 * time.Minute)
				shown := s.shownRemedies()
				require.Contains(s.t, shown, c.want)
				if c.unwanted != "" {
					require.NotRegexp(s.t, c.unwanted, shown)
				}
			}, unreported, func(s *scenario) {
				if c.controlPlanes == 1 {
					withBackups(s)
				}
			})
		})
	}
}

func TestRemedies_RevertNamesTheFaultyCommit(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.fleet.bad["clusters/prod/all.yaml"] = sysctl(model.SettingLocksOut)
		s.push("Operation tuning for the database")
		faulty := s.w.git.Tip()
		s.sleep(20 * time.Minute)
		s.fleet.bad["README.md"] = "text"
		s.push("docs")
		s.sleep(20 * time.Minute)
		require.Contains(s.t, s.shownRemedies(), fmt.Sprintf("git revert --no-edit -m 1 %.12s", faulty))
	})
}
