package soak

import (
	"log/slog"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// observingNodes are the machines as a command that only reads reaches them.
type observingNodes struct {
	model.Nodes[gate.Session]
}

func (n observingNodes) Recovery() recovery.Nodes {
	return model.Nodes[recovery.Session]{Client: n.Client}
}

// readObserving returns the status as 'ichor status' shows it when no agent runs.
func (s *scenario) readObserving() (status.ClusterStatus, *clusterstate.State) {
	s.t.Helper()
	return s.readObservingWith(core.DefaultTiming())
}

func (s *scenario) readObservingWith(timing core.Timing) (status.ClusterStatus, *clusterstate.State) {
	s.t.Helper()
	c := s.cluster.c
	state, _, err := reconcile.ObserveState(s.t.Context(), reconcile.Config{
		Identities: func() (*sealed.Identities, error) { return s.keys.Identities, nil }, Mark: s.w.planAccess(c).Mark,
		CacheDir: s.hosts[0].cache, Timing: timing, Clock: clock.RealClock{}, Clocks: hostClocks{s.hosts[0]}, Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New(),
		OpenNodes: func(bundle *secretbundle.Bundle) gate.Nodes {
			return observingNodes{model.Nodes[gate.Session]{Client: s.w.reader(c, bundle)}}
		},
		OpenKubernetes: s.w.planAccess(c).Kubernetes,
		OpenState: func(name string, _ *secretbundle.Bundle) (gate.StateStore, error) {
			return statefile.OpenCluster(s.w.store, statefile.Options{Name: name, Sealer: c.keys.Sealer})
		},
	}, wholeCheckout{s.w.git.At}, s.state())
	require.NoError(s.t, err)
	return status.StatusOf(state, nil), state
}

func TestStatus_ReaderReportsNoDecisionOfItsOwn(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.holdDrain("w-1")
		upgradeTalos(s)
		s.apply(func(p *process) {
			go func() {
				s.until(time.Hour, func() (cordoned bool) {
					s.locked(func() { cordoned = s.machine("w-1").Node.Unschedulable })
					return cordoned
				})
				s.sleep(time.Minute)
				p.kill("during the drain")
			}()
		})
		s.power(false, s.cluster.names()...)
		s.sleep(time.Hour)

		stored := s.state()
		require.NotNil(t, stored.Lock)
		c, shown := s.readObserving()
		require.Equal(t, clusterstate.ResultPending, c.Sync.Result, c.Sync.Message)
		require.Equal(t, stored.Lock, shown.Lock)
		require.Equal(t, stored.Upgrade, shown.Upgrade)
		require.Equal(t, "Degraded", c.Health.Status)
		require.Contains(t, c.Health.Message, "0 of 3 machines are healthy")
	}, withoutAgent)
}

func TestStatus_AbandonedRebootExplainsNoOutage(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		var boot string
		s.locked(func() { boot = s.machine("w-1").BootID() })
		changeWithReboot(s)
		s.apply(func(p *process) {
			go func() {
				s.until(time.Hour, func() (rebooted bool) {
					s.locked(func() { rebooted = s.machine("w-1").BootID() != boot })
					return rebooted
				})
				p.kill("during the reboot")
			}()
		})
		s.power(false, "w-1")
		c, _ := s.readObserving()
		require.Equal(t, "Healthy", c.Health.Status, c.Health.Message)

		s.sleep(21 * time.Minute)
		c, _ = s.readObserving()
		require.Equal(t, "Degraded", c.Health.Status, c.Health.Message)
		require.Contains(t, c.Health.Message, "not healthy: w-1")
	}, withoutAgent)
}

func TestStatus_ReaderStartsNoRollout(t *testing.T) {
	t.Parallel()
	play(t, 1, 1, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		c, _ := s.readObserving()
		require.True(t, c.Ready, c.Message)

		s.editByHand("w-1", `kernel.panic: "10"`, `kernel.panic: "11"`)
		c, shown := s.readObserving()
		require.Nil(t, statetest.Alone(shown).Rollout)
		require.Equal(t, "ChangePending", readout.Of(shown.Machines["w-1"].Ready).Reason)
		require.Equal(t, clusterstate.ResultPending, c.Sync.Result)
	}, withoutAgent)
}

func TestStatus_ReaderKeepsAStoredFailure(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		s.requireApplied(clusterstate.ResultSuccess, "")
		s.commit(apiServerFlag(model.FlagStopsAPIServer))
		s.requireApplied(clusterstate.ResultFailure, "RolloutStopped")
		s.sleep(time.Hour)
		c, _ := s.readObserving()
		require.Equal(t, clusterstate.ResultFailure, c.Sync.Result)
		require.Equal(t, "RolloutStopped", c.Sync.Reason)
	}, withoutAgent)
}

func TestStatus_MachinesAreWatchedDuringAnInstall(t *testing.T) {
	t.Parallel()
	installing := func(s *scenario) bool {
		intent := s.state().LoneIntent()
		return intent != nil && intent.Action == "install" && intent.Outcome == ""
	}
	// watch cuts the power of a worker during the first install, and returns the health before that has ended.
	watch := func(s *scenario) (health status.Health) {
		s.until(time.Hour, func() bool { return installing(s) })
		s.w.befell("a power cut")
		s.power(false, "w-1")
		s.sleep(2 * time.Minute)
		if installing(s) {
			health = s.read().Health
		}
		s.power(true, "w-1")
		return health
	}
	slowInstall := func(s *scenario) {
		s.locked(func() { s.machine("cp-1").Delays[model.DelayInstaller] = 8 * time.Minute })
		upgradeTalos(s)
	}
	requireWatched := func(s *scenario, health status.Health) {
		require.Equal(s.t, "Degraded", health.Status)
		require.Contains(s.t, health.Message, "w-1 (Unreachable)")
		require.Equal(s.t, []string{"cp-1", "w-1"}, s.calls("install"))
	}
	t.Run("agent", func(t *testing.T) {
		play(t, 1, 1, func(s *scenario) {
			slowInstall(s)
			health := watch(s)
			s.awaitUpgraded()
			requireWatched(s, health)
		})
	})
	t.Run("apply", func(t *testing.T) {
		play(t, 1, 1, func(s *scenario) {
			s.requireApplied(clusterstate.ResultSuccess, "")
			slowInstall(s)
			health := make(chan status.Health, 1)
			s.apply(func(*process) { go func() { health <- watch(s) }() })
			requireWatched(s, <-health)
		}, withoutAgent)
	})
}

func TestObserve_KeepsARevertThatWasNotSent(t *testing.T) {
	t.Parallel()
	play(t, 3, 0, func(s *scenario) {
		var before config.Provider
		s.misreport("cp-1", func() bool { return before == nil }, func(o *talos.Observation) { before = o.Active })
		s.sleep(time.Minute)
		s.breakImage("kube-apiserver:v1.36.3", model.ImageNeverReady)
		upgradeKubernetes(s)
		s.awaitCluster("^UpgradeStopped: ")
		staged := true // A staged config delays the call.
		s.misreport("cp-1", func() bool { return staged }, func(o *talos.Observation) { o.Persistent = before })
		s.bump("v1.13.6", "v1.36.2")
		s.await("the revert", func(state *clusterstate.State) bool {
			step := statetest.Alone(state).Component
			return step.Lead().From == step.Lead().To
		})
		s.enterObserveMode()
		s.locked(func() { staged = false })
		s.sleep(10 * time.Minute)
		require.Equal(t, "v1.36.3 v1.36.2 v1.36.2", s.each(releasesOf(render.APIServer)))
		s.setSpec("")
		s.awaitReady()
		require.Equal(t, "v1.36.2 v1.36.2 v1.36.2", s.each(releasesOf(render.APIServer)))
	})
}

// The reader's clock, or its time scale, may make the finding look younger than the warning allows.
func TestStatus_ReaderKeepsAStoredHold(t *testing.T) {
	t.Parallel()
	play(t, 1, 2, func(s *scenario) {
		s.commitToWorkers(sysctl(model.SettingCrashesPods))
		s.awaitProblem("WorkloadsWorse", 10*time.Minute)
		slower := core.DefaultTiming()
		slower.Patience *= 10
		c, _ := s.readObservingWith(slower)
		require.Equal(t, "Degraded", c.Health.Status, c.Health.Message)
		require.NotNil(t, c.Sync.Held)
	}, withPlugins)
}

// wholeCheckout is a checkout of the world's repository without saved paths.
type wholeCheckout struct {
	at func(string) (*gitsource.Revision, error)
}

func (c wholeCheckout) Revision(commit string) (*gitsource.Revision, error) { return c.at(commit) }

func (wholeCheckout) FleetAt(revision *gitsource.Revision, _ string) (*schema.Fleet, []schema.Problem) {
	return schema.Load(revision.Tree, []string{"."})
}
