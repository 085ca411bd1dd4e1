package soak

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// The checkpoints in this file are of waves and freezes. An agent may finish them with other config
// calls than the release, so they record where the machines must end up.

// outcome is how the release finished the work of a checkpoint.
type outcome struct {
	// RolledBack is set if the commit stops the boot.
	RolledBack bool
	// Machines has the result of describeSystem, by name.
	Machines map[string]string
}

// fixtureWave is the size of a wave. w-1 goes first, and then w-2 and w-3 together.
const fixtureWave = 2

// rolloutRecorder saves checkpoints of one procedure at a time. The world's lock guards it.
type rolloutRecorder struct {
	*scenario
	fixture   *releaseFixture
	procedure string
	// due returns the name of the checkpoint after a call, or "".
	due func(action string) string
	// saved has the length of the journal at each checkpoint of the procedure.
	saved map[*checkpoint]int
}

// recordRollouts creates a cluster of three control planes and three workers, and changes it.
func (f *releaseFixture) recordRollouts(t *testing.T, keys *Keys) {
	run, c := newFixtureRun(t, keys, "released")
	want := &wantedCluster{c: c, endpoint: "10.0.1.10", count: 3, reboots: "automatic", machines: map[string]*wantedMachine{}}
	want.inWaves(fixtureWave)
	for n := 1; n <= 3; n++ {
		run.want(want, fmt.Sprint("cp-", n), schema.RoleControlPlane, true)
		run.want(want, fmt.Sprint("w-", n), schema.RoleWorker, true)
	}
	run.fleet.clusters, run.fleet.bad = []*wantedCluster{want}, map[string]string{}
	r := &rolloutRecorder{scenario: &scenario{run: run, t: t, cluster: want}, fixture: f}
	run.w.hand = r.sendAndSave
	r.push("create the cluster")
	defer startFixtureRun(t, run)()
	r.awaitReady()

	// One install has ended at the checkpoint, and the other is running.
	r.locked(func() { r.machine("w-3").Delays[model.DelayInstaller] = 3 * time.Minute })
	r.record("reboot-wave", false, r.afterWaveCalls, func() { r.commit(fileWith("first")) })
	r.record("talos-wave", false, r.afterWaveCalls, func() { r.bump("v1.13.7", "v1.36.2") })
	r.record("kubelet-wave", false, r.afterWaveCalls, func() { r.bump("v1.13.7", "v1.36.3") })
	r.record("freeze", false, nil, func() { r.commitInFreeze("second") })

	r.record("failed-wave", true, r.afterRollbackCall, func() {
		// The config must pass its canary, w-1, to reach a wave.
		r.locked(func() {
			r.machine("w-2").StopsBootWith = "third"
			r.machine("w-3").StopsBootWith = "third"
		})
		r.commit(fileWith("third"))
	})
	r.commit(fileWith("fourth"))
	r.awaitReady()
	r.record("failed-freeze", true, nil, func() { r.commitInFreeze(model.SettingStopsBoot) })
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
}

// sendAndSave passes a call to its machine, and saves the checkpoint that is due after it.
func (r *rolloutRecorder) sendAndSave(ctx context.Context, _ *session, call taken, send func(context.Context) error) error {
	err := send(ctx)
	r.locked(func() {
		if r.due != nil {
			r.save(r.due(call.Action))
		}
	})
	return err
}

// record runs a procedure until the agent rests, and gives its checkpoints their outcome.
func (r *rolloutRecorder) record(procedure string, fails bool, due func(string) string, start func()) {
	r.locked(func() { r.procedure, r.due, r.saved, r.cluster.c.Journal = procedure, due, map[*checkpoint]int{}, nil })
	start()
	r.sleep(2 * time.Hour)
	require.Equal(r.t, !fails, readout.Of(r.state().Ready).Status, procedure)
	r.locked(func() {
		require.NotEmpty(r.t, r.saved, procedure)
		end := &outcome{RolledBack: fails, Machines: map[string]string{}}
		for _, m := range r.cluster.c.Machines {
			end.Machines[m.Name] = describeSystem(m, m.Active)
		}
		for p, calls := range r.saved {
			p.Outcome, p.Remaining = end, disruptions(r.cluster.c.Journal[calls:])
			r.t.Log(p.Name, p.Remaining)
		}
		r.due = nil
	})
}

// save keeps the first checkpoint of each name.
func (r *rolloutRecorder) save(step string) {
	name := r.procedure + "/" + step
	if step == "" || slices.ContainsFunc(r.fixture.Checkpoints, func(p *checkpoint) bool { return p.Name == name }) {
		return
	}
	installs := map[string]*savedInstall{}
	for _, call := range r.cluster.c.Journal {
		if call.Action == "install" {
			installs[call.BootID] = &savedInstall{call.Note, call.At}
		}
	}
	p := saveCheckpoint(r.t, r.w, name, "", installs)
	r.fixture.Checkpoints, r.saved[p] = append(r.fixture.Checkpoints, p), len(r.cluster.c.Journal)
}

// afterWaveCalls names the instant at which both workers of the wave have accepted their pending call.
func (r *rolloutRecorder) afterWaveCalls(action string) string {
	accepted := 0
	for _, i := range r.w.stateOf("prod").Intents() {
		accepted += r.w.monitor.intents[i.Nonce].accepted
	}
	if accepted < fixtureWave {
		return ""
	}
	return "after-" + action
}

// afterRollbackCall names the instants at which both workers of the wave await their rollback.
func (r *rolloutRecorder) afterRollbackCall(action string) string {
	flights := slices.Clone(r.w.stateOf("prod").Flights) // The monitor reads the same state.
	if len(slices.DeleteFunc(flights, func(f clusterstate.Flight) bool { return f.Rollback == nil })) < fixtureWave {
		return ""
	}
	return "after-" + action
}

// commitInFreeze commits a file during a freeze of 40 minutes, and saves a checkpoint halfway.
func (r *rolloutRecorder) commitInFreeze(content string) {
	now := time.Now().UTC()
	r.cluster.inWaves(fixtureWave)
	r.cluster.rollout += fmt.Sprintf(", freezes: [{from: %q, to: %q}]", now.Add(-time.Hour).Format(time.RFC3339), now.Add(40*time.Minute).Format(time.RFC3339))
	r.commit(fileWith(content))
	r.sleep(20 * time.Minute)
	r.t.Log(r.procedure, "staged on", r.having(content))
	r.locked(func() { r.save("staged") })
}

// describeSystem names the Talos version of a machine, and one of its configs.
func describeSystem(m *model.Machine, config *model.Config) string {
	return m.Version + " " + config.Digest
}

// disruptions returns the reboots and installs among the calls.
func disruptions(journal []model.Call) (calls []string) {
	for _, call := range journal {
		if call.Action == "reboot" || call.Action == "install" {
			calls = append(calls, call.Action+" "+call.Machine.Name)
		}
	}
	return calls
}

// testOutcome starts the current agent at a checkpoint that has an outcome.
func testOutcome(t *testing.T, keys *Keys, p *checkpoint) {
	r, c := newFixtureRun(t, keys, "current")
	c.parallel = fixtureWave
	p.loadStorage(r.w)
	p.loadCluster(t, r.w, c)
	audit := verifiedAudit(t, r.w, c)
	if p.Workloads != nil {
		p.loadWorkloads(c)
	}
	defer startFixtureRun(t, r)()
	if p.Drain != nil && p.Drain.Request != "" {
		p.requestDrain(&scenario{run: r, t: t, cluster: &wantedCluster{c: c}})
	}
	if p.Workloads != nil {
		p.finishWorkloads(&scenario{run: r, t: t, cluster: &wantedCluster{c: c}})
	} else {
		r.sleep(2 * time.Hour)
	}

	r.locked(func() {
		require.Empty(t, r.w.monitor.broken)
		require.ElementsMatch(t, p.Remaining, disruptions(c.Journal), "reboots and installs of the release (A) and of this agent (B)")
		for _, m := range c.Machines {
			require.False(t, m.Persistent.Has(model.SettingStopsBoot), "%s stores the config that stops the boot", m.Name)
			require.Equal(t, p.Outcome.Machines[m.Name], describeSystem(m, m.Active), "the active config of %s", m.Name)
			require.Equal(t, p.Outcome.Machines[m.Name], describeSystem(m, m.Persistent), "the stored config of %s", m.Name)
			require.Empty(t, m.NotReady(), m.Name)
			require.False(t, m.Node.Unschedulable, "%s is still cordoned", m.Name)
		}
	})
	state := r.stateOf(c)
	require.Equal(t, !p.Outcome.RolledBack, readout.Of(state.Ready).Status, statetest.Message(state.Ready))
	require.Nil(t, state.Lock)
	require.Nil(t, state.Upgrade)
	require.Empty(t, state.Intents())
	requireAuditExtends(t, r.w, c, audit)
}
