package soak

import (
	"fmt"
	"maps"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// savedDrain marks a checkpoint at which the drain of w-1 has failed. Its obstacle is not saved.
type savedDrain struct {
	// Request is the body of the operation without which the drain must not be repeated, or "".
	Request string `json:",omitempty"`
}

// recordDrains creates a cluster of one control plane and two workers, and blocks the drains of w-1.
func (f *releaseFixture) recordDrains(t *testing.T, keys *Keys) {
	run, c := newFixtureRun(t, keys, "released")
	want := &wantedCluster{c: c, endpoint: "10.0.1.10", count: 1, reboots: "automatic", machines: map[string]*wantedMachine{}}
	run.want(want, "cp-1", schema.RoleControlPlane, true)
	run.want(want, "w-1", schema.RoleWorker, true)
	run.want(want, "w-2", schema.RoleWorker, true)
	run.fleet.clusters = []*wantedCluster{want}
	run.fleet.bad = map[string]string{}
	r := &rolloutRecorder{scenario: &scenario{run: run, t: t, cluster: want}, fixture: f}
	r.push("create the cluster")
	defer startFixtureRun(t, run)()
	r.awaitReady()

	r.recordStoppedDrain("stopped-rollout", func() { r.commit(fileWith("first")) })
	r.recordStoppedDrain("stopped-upgrade", func() { r.bump("v1.13.7", "v1.36.2") })
	r.recordRepeatedDrain("repeated-rollout", func() { r.commit(fileWith("second")) })
	r.recordRepeatedDrain("repeated-upgrade", func() { r.bump("v1.13.8", "v1.36.2") })
	r.record("stopped-operation", false, nil, func() {
		release := r.holdDrain("w-1")
		op := r.awaitOperation(r.signAction("reboot", "w-1", ""), clusterstate.OperationPaused)
		resume := fmt.Sprintf("  kind: resume\n  resume:\n    operation: %s\n    digest: %s\n    pause: 1\n", op.Name, op.Digest)
		r.saveDrain(resume)
		release()
		r.push(r.sign(c, resume, true, time.Hour))
	})
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
}

func (r *rolloutRecorder) recordStoppedDrain(procedure string, change func()) {
	r.record(procedure, false, nil, func() {
		release := r.holdDrain("w-1")
		change()
		r.awaitStatus("w-1", "^DrainFailed")
		r.saveDrain("")
		release()
	})
}

// recordRepeatedDrain saves the state after three drains whose dry runs have passed.
func (r *rolloutRecorder) recordRepeatedDrain(procedure string, change func()) {
	r.record(procedure, false, nil, func() {
		node := r.machine("w-1").Node
		third := r.cordonsOf("w-1") + 3
		r.locked(func() { node.Attached = "pv-data" })
		change()
		require.True(r.t, r.until(2*time.Hour, func() bool { return r.cordonsOf("w-1") == third }))
		r.awaitStatus("w-1", "^DrainFailed")
		retry := nodeBody(r.machine("w-1"), "retry", "")
		r.saveDrain(retry)
		r.locked(func() { node.Attached = "" })
		if schema.OperationNode.Type("retry").Action != "" { // Earlier releases continue by themselves.
			r.push(r.sign(r.cluster.c, retry, true, time.Hour))
		}
	})
}

func (r *rolloutRecorder) saveDrain(request string) {
	r.sleep(2 * time.Minute)
	r.locked(func() {
		r.save("drain-failed")
		r.fixture.Checkpoints[len(r.fixture.Checkpoints)-1].Drain = &savedDrain{Request: request}
	})
}

// requestDrain checks that the agent leaves the machine alone, and then signs the checkpoint's request.
func (p *checkpoint) requestDrain(s *scenario) {
	s.sleep(30 * time.Minute)
	require.Zero(s.t, s.cordonsOf("w-1"))
	p.signInGit(s, p.Drain.Request)
}

// signInGit adds a signed operation to the checkpoint's files, and returns its name.
func (p *checkpoint) signInGit(s *scenario, body string) string {
	s.operationsMade = len(s.state().Operations)
	operation := s.sign(s.cluster.c, body, true, time.Hour)
	files := maps.Clone(p.Commits[len(p.Commits)-1].Files)
	for name, text := range s.fleet.operations {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	s.w.commit("request an operation", files)
	return operation
}
