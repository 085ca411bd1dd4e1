package soak

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// savedWorkloads marks a checkpoint of the workload check. Its cluster has what deployFixtureWorkloads adds.
type savedWorkloads struct {
	HurtingImages map[string]string `json:",omitempty"`
	Hold          holdEnd
}

// holdEnd is what ends the hold of a checkpoint.
type holdEnd string

const (
	notHeld       holdEnd = "none"
	untilRevert   holdEnd = "until a revert"
	untilRecovery holdEnd = "until a recovery"
	// untilUnpausedRevert follows two commits: the harm, and the pause of the harmed machine.
	untilUnpausedRevert holdEnd = "until the end of a pause and a revert"
)

func deployFixtureWorkloads(c *cluster) {
	c.Plugins = true
	c.Deploy(model.Workload{Name: "web"}, 4)
}

// recordWorkloads creates a cluster of one control plane and two workers, and hurts its pods.
func (f *releaseFixture) recordWorkloads(t *testing.T, keys *Keys) {
	run, c := newFixtureRun(t, keys, "released")
	want := &wantedCluster{c: c, endpoint: "10.0.1.10", count: 1, reboots: "automatic", dedicated: true, machines: map[string]*wantedMachine{}}
	run.want(want, "cp-1", schema.RoleControlPlane, true)
	run.want(want, "w-1", schema.RoleWorker, true)
	run.want(want, "w-2", schema.RoleWorker, true)
	run.fleet.clusters = []*wantedCluster{want}
	run.fleet.bad = map[string]string{}
	r := &rolloutRecorder{scenario: &scenario{run: run, t: t, cluster: want}, fixture: f}
	r.push("create the cluster")
	defer startFixtureRun(t, run)()
	r.awaitReady()
	r.locked(func() { deployFixtureWorkloads(c) })
	r.sleep(time.Minute)

	r.recordConfigHold("config-hold", sysctl(model.SettingCrashesPods))
	r.recordConfigHold("drain-hold", fileWith(model.SettingStopsMounts))
	r.record("upgrade-hold", false, nil, func() {
		r.hurtingUpgrade(model.SettingLosesDevice)
		r.saveHold(untilRecovery)
		r.locked(func() { clear(c.HurtingImages) })
	})
	r.record("workload-check", false, nil, func() {
		// The devices of w-1 return late, so that the check lasts until the checkpoint.
		r.locked(func() { r.machine("w-1").HurtsWith = "valid" })
		r.commit(fileWith("valid"))
		r.awaitStatus("w-1", "^CheckingWorkloads")
		r.saveWorkloads("checking", notHeld)
		r.locked(func() { r.machine("w-1").HurtsWith = "" })
	})
	r.recordPausedHold("paused-hold", "w-1", "w-2")
	r.recordPausedHold("paused-only-machine", "w-1")
	r.locked(func() { require.Empty(t, r.w.monitor.broken) })
}

func (r *rolloutRecorder) recordConfigHold(procedure, patch string) {
	r.record(procedure, false, nil, func() {
		r.patchOnly(patch, "w-1", "w-2")
		r.push("hurt the pods of the workers")
		r.saveHold(untilRevert)
		r.commit("")
	})
}

// recordPausedHold hurts the pods of some workers, and pauses w-1 once the change is held there.
func (r *rolloutRecorder) recordPausedHold(procedure string, workers ...string) {
	r.commit("")
	r.awaitReady()
	r.record(procedure, false, nil, func() {
		r.changeDuringPause("", sysctl(model.SettingCrashesPods), workers...)
		r.awaitCluster("^WorkloadsRegressed")
		r.changeDuringPause("w-1", sysctl(model.SettingCrashesPods), workers...)
		r.sleep(15 * time.Minute)
		r.saveWorkloads("paused", untilUnpausedRevert)
		r.cluster.paused = ""
		r.commit("")
	})
}

func (r *rolloutRecorder) saveHold(end holdEnd) {
	r.awaitCluster("^WorkloadsRegressed")
	r.sleep(time.Minute)
	r.saveWorkloads("held", end)
}

func (r *rolloutRecorder) saveWorkloads(step string, end holdEnd) {
	r.locked(func() {
		r.save(step)
		p := r.fixture.Checkpoints[len(r.fixture.Checkpoints)-1]
		p.Workloads = &savedWorkloads{HurtingImages: maps.Clone(r.cluster.c.HurtingImages), Hold: end}
	})
}

// loadWorkloads starts the pods before the agent can see that they are missing.
func (p *checkpoint) loadWorkloads(c *cluster) {
	maps.Copy(c.HurtingImages, p.Workloads.HurtingImages)
	deployFixtureWorkloads(c)
	for range 15 {
		c.Tick()
		time.Sleep(time.Second)
	}
}

// finishWorkloads checks that the agent keeps a hold for longer than its timeout, ends it, and waits for success.
func (p *checkpoint) finishWorkloads(s *scenario) {
	c := s.cluster.c
	switch p.Workloads.Hold {
	case untilRevert:
		s.requireKeptHold()
		s.w.commit("revert", p.Commits[len(p.Commits)-2].Files)
	case untilRecovery:
		s.requireKeptHold()
		s.locked(func() { clear(c.HurtingImages) })
	case untilUnpausedRevert:
		s.requireKeptHold()
		s.w.commit("end the pause", p.Commits[len(p.Commits)-2].Files)
		s.requireKeptHold()
		s.w.commit("revert", p.Commits[len(p.Commits)-3].Files)
	}
	succeeded := func() bool { return s.read().OutcomeOf(s.w.git.Tip()).Result == clusterstate.ResultSuccess }
	require.True(s.t, s.until(time.Hour, succeeded), "the commit does not succeed")
	require.Regexp(s.t, "^Healthy( NoBackup)?$", s.problems()) // Some recorded fleets have no backup.
}

// requireKeptHold checks that the commit fails for its workloads, and that the harm reaches no further machine.
func (s *scenario) requireKeptHold() {
	hurt := s.hurtMachines()
	require.NotEmpty(s.t, hurt)
	s.sleep(15 * time.Minute)
	sync := s.read().Sync
	require.Equal(s.t, clusterstate.ResultFailure, sync.Result, sync.Message)
	require.Equal(s.t, "WorkloadsRegressed", sync.Reason)
	require.Equal(s.t, hurt, s.hurtMachines())
	s.locked(func() { require.Empty(s.t, disruptions(s.cluster.c.Journal)) })
}
