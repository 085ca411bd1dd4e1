package soak

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// misbehave lets a test act as a broken agent on a control plane and three workers. The real agent
// is paused, which the rules are not told.
func misbehave(t *testing.T, script func(*forged), setup ...func(*scenario)) {
	t.Parallel()
	play(t, 1, 3, func(s *scenario) {
		s.pauseCluster()
		clear(s.fleet.bad)
		f := forge(s)
		f.applied = f.newest()
		f.applied.checked = append(f.applied.checked, clusterstate.ResultSuccess) // No machine is new.
		f.show("Degraded", 3*steady)
		script(f)
	}, append(setup, unreported)...)
}

// requireBreaches requires exactly these breaches of a rule since the last call. A broken agent may break other rules too.
func (s *scenario) requireBreaches(of rule, texts ...string) {
	s.t.Helper()
	var broken []string
	s.locked(func() {
		for _, b := range s.w.monitor.breaches {
			if b.rule == of {
				broken = append(broken, b.text)
			}
		}
		s.w.monitor.breaches = nil
		s.w.monitor.broken = nil
	})
	require.Len(s.t, broken, len(texts), strings.Join(broken, "\n"))
	for n, text := range texts {
		require.Contains(s.t, broken[n], text)
	}
}

// with returns a machine's config with another sysctl.
func (f *forged) with(name, setting string) *model.Config {
	active := f.machine(name).Active.Bytes
	n := bytes.Index(active, []byte("kernel.panic:"))
	indent := active[bytes.LastIndexByte(active[:n], '\n'):n]
	config, err := model.ParseConfig(bytes.Replace(active, []byte("kernel.panic:"), []byte(setting+`: "1"`+string(indent)+"kernel.panic:"), 1))
	require.NoError(f.t, err)
	return config
}

// call shows the rules an unsigned call.
func (f *forged) call(action, name string, call model.Call) {
	call.Action, call.Machine = action, f.machine(name)
	f.locked(func() { f.checkCall(f.hosts[0].process, taken{Call: call}, &meant{}) })
}

func (f *forged) stage(name, setting string) {
	config := f.with(name, setting)
	f.call("config-stage", name, model.Call{Config: config})
	f.locked(func() { f.machine(name).Persistent = config })
}

func (f *forged) cordon(names ...string) {
	for _, name := range names {
		m := f.machine(name)
		f.locked(func() {
			m.Node.Unschedulable, m.Node.CordonedBy = true, "rollout"
			f.draining(f.hosts[0].process, model.Call{Machine: m, Method: "Cordon"})
		})
	}
}

func TestRules_Canary(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.stage("w-1", "new")
		f.stage("cp-1", "new")
		f.stage("w-3", "other")
		f.expect()
		f.stage("w-2", "new")
		f.expect("which w-1 has too and no machine has survived")
		f.locked(func() { f.machine("w-1").Active = f.machine("w-1").Persistent })
		f.stage("w-3", "new")
		f.expect()

		f.stage("w-1", model.SettingStopsBoot)
		f.locked(func() { f.machine("w-1").Active = f.machine("w-1").Persistent })
		f.stage("w-2", model.SettingStopsBoot)
		f.expect("which w-1 has too")

		f.call("install", "w-2", model.Call{Note: "installer:v1.13.7"})
		f.expect()
		f.call("install", "w-3", model.Call{Note: "installer:v1.13.7"})
		f.expect("installs v1.13.7, which w-2 has too")
	})
}

func TestRules_Freeze(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.stage("w-1", "new")
		f.cordon("w-1")
		f.expect("is staged on prod/w-1 in a freeze", "gets Cordon during a freeze")
		f.call("config-try", "cp-1", model.Call{Config: f.with("cp-1", "live")})
		f.expect("prod/cp-1 tries a new config in a freeze")
	}, func(s *scenario) { s.cluster.frozen = true })
}

func TestRules_OutageExcusesNoStaging(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.locked(func() { f.c.KubernetesDown = "connection refused" })
		f.show("Degraded", 2*steady)
		f.stage("cp-1", "first")
		f.expect("is staged on prod/cp-1 in a freeze")

		f.locked(func() { f.machine("cp-1").Active = f.machine("cp-1").Persistent })
		f.show("Degraded", 2*steady)
		f.stage("cp-1", "second")
		f.expect("is staged on prod/cp-1 in a freeze")
	}, func(s *scenario) { s.cluster.frozen = true })
}

func TestRules_CordonAge(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.cordon("w-1")
		f.show("Degraded", cordonLimit-time.Minute)
		f.expect()
		f.show("Degraded", handoverLimit+time.Minute)
		f.expect("w-1 is healthy, and rollout has kept it cordoned", "no problem names it")

		f.applied.paused = []string{"w-2"}
		f.status.Problems = []status.Problem{{Machines: []string{"w-2"}}}
		f.cordon("w-2")
		f.show("Degraded", cordonLimit+2*handoverLimit)
		f.expect()
		f.status.Problems = nil
		f.show("Degraded", handoverLimit)
		f.expect("prod/w-2 cordoned for over")
	}, inWavesOf(2))
}

func TestRules_UndrainedReboot(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.call("reboot", "w-1", model.Call{})
		f.expect("w-1 gets reboot without a drain")
		f.cordon("w-1")
		f.locked(func() { f.machine("w-1").Node.Pods = 1 })
		f.call("reboot", "w-1", model.Call{})
		f.expect("w-1 gets reboot without a drain")
		f.locked(func() { f.machine("w-1").Node.Pods, f.machine("w-2").Hung = 0, "kubelet" })
		f.call("reboot", "w-1", model.Call{})
		f.call("reboot", "w-2", model.Call{})
		f.expect()
	})
}

func TestRules_RoomForAWave(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.locked(func() { f.c.Deploy(model.Workload{Name: "db", MinAvailable: 3}, 4) })
		f.show("Degraded", time.Minute)
		f.cordon("w-1")
		f.expect()
		f.cordon("w-2")
		f.expect("no node for the pods of w-1", "no node for the pods of w-2")
		_, err := model.Kubernetes{Client: model.Client{Cluster: f.c.Cluster}}.Evict(f.t.Context(), f.machine("w-1").Node.Node, kube.EvictOptions{})
		require.NoError(f.t, err)
		f.show("Degraded", starveLimit+time.Minute)
		f.expect("budgets have blocked all 2 drains")
	}, inWavesOf(2), func(s *scenario) {
		s.cluster.dedicated, s.cluster.tainted = true, "w-3"
	})
}

func TestRules_MaxUnavailableWorkers(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.power((*model.Machine).PowerOff, "w-2")
		f.locked(func() { f.machine("w-3").Node.Unschedulable = true })
		f.show("Degraded", 2*steady)
		f.cordon("w-1")
		f.expect("while [w-2 w-3] are unavailable")
	}, inWavesOf(2))
}

// stopAt shows the rules a state whose rollout has stopped.
func (f *forged) stopAt(name string) {
	f.locked(func() {
		f.wrote("prod", &clusterstate.State{Flights: statetest.RollingOut(&clusterstate.RolloutState{Machine: name, Stopped: diag.New("a test")})})
	})
}

// failAndRollBack shows the rules a harmful config that has stopped the rollout, and is gone again.
func (f *forged) failAndRollBack(name string) {
	m := f.machine(name)
	good := m.Active
	f.stage(name, model.SettingStopsBoot)
	f.locked(func() { m.Active = m.Persistent })
	f.stopAt(name)
	f.locked(func() { m.Active, m.Persistent = good, good })
}

func TestRules_FailureIsRemembered(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.stopAt("w-3")
		f.expect("needless stop")

		f.failAndRollBack("w-1")
		f.expect()
		f.stage("w-2", model.SettingStopsBoot)
		f.expect("which has failed on w-1")
	})
}

func TestRules_RevertRepairs(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.stage("w-1", model.SettingStopsBoot)
		f.show("Degraded", repairLimit-time.Minute)
		f.expect()
		f.show("Degraded", 2*time.Minute)
		f.expect("w-1 responds and still has " + model.SettingStopsBoot)
	})
}

func TestRules_ReadingChangesNothing(t *testing.T) {
	misbehave(t, func(f *forged) {
		m, ctx := f.machine("w-1"), f.t.Context()
		config := f.with("w-1", "tried").Bytes
		require.NoError(f.t, model.Client{Cluster: m.Cluster}.Session(m).ApplyConfig(ctx, talos.ApplyRequest{Config: config, Mode: talos.ApplyTry}))
		w := f.scenario.w
		nodes := readerNodes{w.reader(f.c, nil)}
		require.NoError(f.t, nodes.DryRun(ctx, talos.Target{Endpoint: m.IP}, m.UUID, config, false))
		require.Empty(f.t, w.monitor.broken)
		require.NoError(f.t, nodes.DryRun(ctx, talos.Target{Endpoint: m.IP}, m.UUID, config, true))
		require.Error(f.t, readerStore{w.store, w}.Delete(ctx, "prod/state.json"))
		require.Regexp(f.t, `only reads changed prod/w-1.*\n.*only reads changed the object`, strings.Join(w.monitor.broken, "\n"))
		f.locked(func() { w.monitor.broken = nil })
	})
}

func TestRules_Promotion(t *testing.T) {
	misbehave(t, func(f *forged) {
		f.applied.follows, f.clusters = true, append(f.clusters, f.clusterReports)
		f.call("install", "cp-1", model.Call{Note: "installer:v1.13.7"})
		f.expect("staging has soaked for only 0s")

		f.applied.versions.talos = "v1.13.5"
		before := f.soaked["v1.13.6"]
		f.show("Degraded", time.Minute)
		require.Positive(f.t, before)
		require.Equal(f.t, before, f.soaked["v1.13.6"], "a reverted version gains no time")
	})
}

func TestRules_StopsLeaveNothingUnknown(t *testing.T) {
	t.Parallel()
	w, p := scene(t, sharedKeys(t))
	o, m, writer := newReports(w, w.monitor.violate), w.clusters[0].Machine("w-1"), clusterstate.Writer{ID: p.id, Epoch: 1}
	put(t, w, p, &clusterstate.State{Writer: writer, Lock: &clusterstate.Lock{}, Flights: statetest.Calling(&clusterstate.Intent{Nonce: "n", Action: "reboot", Machine: "w-1", Writer: writer})})
	o.terminated(p)
	require.Len(t, w.monitor.broken, 1)
	require.Contains(t, w.monitor.broken[0], "never sent it")

	o.clusters[0].applied = &declaration{}
	m.Register().CordonedBy, m.DownBy = "rollout", "reboot"
	m.Enter(model.StageRebooting, time.Minute, nil)
	o.applyEnded(p)
	require.Len(t, w.monitor.broken, 2)
	require.Contains(t, w.monitor.broken[1], "ends while it reboots prod/w-1")
}

func TestSummary_NamesMissingPairs(t *testing.T) {
	t.Parallel()
	s := newSummary()
	s.add(&Result{Pairs: map[string]int{"drain + freeze": 1}})
	require.Contains(t, s.String(), "drain + pause")
	require.NotContains(t, s.String(), "drain + freeze")
}
