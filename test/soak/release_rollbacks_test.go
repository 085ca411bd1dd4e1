package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/statetest"
)

// recordRollbacks creates a cluster of one control plane and one worker, and stops the boot of each in turn.
func (f *releaseFixture) recordRollbacks(t *testing.T, keys *Keys) {
	run, c := newFixtureRun(t, keys, "released")
	want := &wantedCluster{c: c, endpoint: "10.0.1.10", count: 1, reboots: "automatic", machines: map[string]*wantedMachine{}}
	run.want(want, "cp-1", schema.RoleControlPlane, true)
	run.want(want, "w-1", schema.RoleWorker, true)
	run.fleet.clusters = []*wantedCluster{want}
	run.fleet.bad = map[string]string{}
	r := &rolloutRecorder{scenario: &scenario{run: run, t: t, cluster: want}, fixture: f}
	run.w.hand = r.sendAndSave
	r.push("create the cluster")
	defer startFixtureRun(t, run)()
	r.awaitReady()

	r.record("failed-worker", true, r.duringRollback, func() { r.commitToWorkers(fileWith(model.SettingStopsBoot)) })
	r.commit("")
	r.awaitReady()
	r.record("failed-control-plane", true, r.duringRollback, func() { r.commit(fileWith(model.SettingStopsBoot)) })
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
}

// duringRollback names the instant after each call of a single machine's rollback.
func (r *rolloutRecorder) duringRollback(action string) string {
	if statetest.Alone(r.w.stateOf("prod")).Rollback == nil {
		return ""
	}
	return "after-" + action
}
