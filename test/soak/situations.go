package soak

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// Situation is a state in which users often find a cluster. Tests of the terminal's output use it, so
// that they show what an agent really reports.
type Situation int

// The situations.
const (
	Healthy Situation = iota
	RefusedCommit
	Hold
	FailedUpgrade
	DeadMachine
	// FrozenUpgrade is an upgrade that waits for the end of a freeze.
	FrozenUpgrade
	// RevertedHold is a cluster that is well again, with a hold and an upgrade in its history.
	RevertedHold
	// SharedFleet has two clusters, which two people have changed in one push.
	SharedFleet
)

// newScriptedRun returns a run with one agent and one cluster, neither of which has started.
func newScriptedRun(keys *Keys, controlPlanes, workers int) (*run, *wantedCluster) {
	time.Sleep(time.Until(epoch))
	r := newRun(1, keys)
	cluster := &wantedCluster{c: r.w.addCluster("prod", 1, keys.Clusters[0]),
		endpoint: "10.0.1.10", count: controlPlanes, reboots: "automatic", machines: map[string]*wantedMachine{}}
	for n := range controlPlanes {
		r.want(cluster, fmt.Sprintf("cp-%d", n+1), schema.RoleControlPlane, true)
	}
	for n := range workers {
		r.want(cluster, fmt.Sprintf("w-%d", n+1), schema.RoleWorker, true)
	}
	r.fleet.clusters = []*wantedCluster{cluster}
	r.hosts = []*host{{w: r.w, name: "agent", number: 1, links: map[string]*link{}}}
	r.w.hosts = r.hosts
	return r, cluster
}

// addSecondCluster adds a cluster of one machine.
func (r *run) addSecondCluster() {
	second := &wantedCluster{c: r.w.addCluster(clusterNames()[1], 2, r.keys.Clusters[1]),
		endpoint: "10.0.2.10", count: 1, reboots: "automatic", machines: map[string]*wantedMachine{}}
	r.want(second, "cp-1", schema.RoleControlPlane, true)
	r.fleet.clusters = append(r.fleet.clusters, second)
}

// Reach brings a cluster of five machines into a situation, and calls show with its status at that time.
// It must run inside of a bubble of testing/synctest.
func Reach(situation Situation, keys *Keys, show func(*status.Status)) error {
	r, cluster := newScriptedRun(keys, 3, 2)
	cluster.dedicated = true
	if situation == SharedFleet {
		r.addSecondCluster()
	}
	var world sync.WaitGroup
	world.Go(func() { r.w.run(r.stopping) })
	r.push("create prod")
	r.supervised.Go(func() { r.supervise(r.hosts[0]) })
	defer func() {
		r.end()
		world.Wait()
		time.Sleep(2 * time.Minute) // Let calls in flight time out.
	}()
	s := &stage{run: r, cluster: cluster}
	s.awaitSuccess()
	s.locked(func() { cluster.c.Deploy(model.Workload{Name: "web"}, 4) })
	s.sleep(time.Minute)
	s.enter(situation)
	if s.err == nil {
		show(s.status)
	}
	return s.err
}

// stage leads a cluster into a situation. After an error, it waits for nothing more.
type stage struct {
	*run
	cluster *wantedCluster
	status  *status.Status
	err     error
}

func (s *stage) enter(situation Situation) {
	switch situation {
	case Healthy:
		s.awaitSuccess()
	case RefusedCommit:
		s.patchAll("machine: {sysctl: {vm.swappiness: '1'}}", "lower swappiness")
		s.awaitProblem("RevisionRefused")
	case Hold:
		s.hold()
	case FailedUpgrade:
		s.locked(func() { s.cluster.c.Images[":v1.13.7"] = model.ImageFallsBack })
		s.upgrade()
		s.awaitResult(clusterstate.ResultFailure)
	case DeadMachine:
		s.locked(func() { s.cluster.c.Machine("w-2").PowerOff() })
		s.sleep(15 * time.Minute)
		s.await("the dead machine", func(c status.ClusterStatus) bool { return !c.Ready })
	case FrozenUpgrade:
		s.cluster.frozen = true
		s.upgrade()
		s.await("the wait", func(c status.ClusterStatus) bool { return !c.Verdict.NotBefore.IsZero() })
	case RevertedHold:
		s.hold()
		s.patchAll("", `Revert "tune the workers"`)
		s.awaitSuccess()
		s.upgrade()
		s.awaitSuccess()
	case SharedFleet:
		s.changeBothClusters()
	}
}

// changeBothClusters pushes a commit for each cluster, and then one that changes no machine.
func (s *stage) changeBothClusters() {
	s.w.author = "bob"
	s.fleet.clusters[1].live = 262144
	s.push("map more memory")
	s.w.author = "alice"
	s.cluster.live = 524288
	s.push("tune the database")
	s.w.author = "bob"
	s.cluster.addRollout(`freezes: [{from: "2026-12-24T00:00:00Z", to: "2027-01-02T00:00:00Z"}]`)
	s.push("holiday freeze")
	s.awaitSuccess()
	s.sleep(time.Minute)
	s.awaitSuccess()
}

// hold pushes a setting with which the pods of the first worker fail.
func (s *stage) hold() {
	s.patchAll("machine: {sysctls: {"+model.SettingRejectsPods+": '1'}}", "tune the workers")
	s.await("the hold", func(c status.ClusterStatus) bool { return len(c.Problems) > 0 })
}

func (s *stage) patchAll(patch, subject string) {
	s.locked(func() {
		clear(s.fleet.bad)
		if patch != "" {
			s.fleet.bad["clusters/prod/all.yaml"] = patch
		}
	})
	s.push(subject)
}

func (s *stage) upgrade() {
	s.cluster.versions = versions{"v1.13.7", "v1.36.2"}
	s.push("upgrade Talos to v1.13.7")
}

func (s *stage) awaitSuccess() { s.awaitResult(clusterstate.ResultSuccess) }

func (s *stage) awaitResult(want clusterstate.Result) {
	s.await(string(want), func(c status.ClusterStatus) bool { return c.OutcomeOf(s.w.git.Tip()).Result == want })
}

func (s *stage) awaitProblem(reason string) {
	s.await(reason, func(c status.ClusterStatus) bool { return len(c.Problems) > 0 && c.Problems[0].Reason == reason })
}

func (s *stage) await(what string, reached func(status.ClusterStatus) bool) {
	if s.err != nil {
		return
	}
	names := clusterNames()[:len(s.fleet.clusters)]
	sealer := func(name string) (*statefile.Sealer, error) {
		return s.fleet.clusters[slices.Index(names, name)].c.keys.Sealer, nil
	}
	reader := status.StatusReader{Store: s.w.store, History: true, Sealer: sealer}
	done := s.until(2*time.Hour, func() bool {
		s.status, s.err = reader.Read(context.Background(), names)
		return s.err == nil && reached(s.status.Clusters[0])
	})
	if !done && s.err == nil {
		s.err = fmt.Errorf("timed out waiting for %s: %s", what, s.status.Clusters[0].Message)
	}
}
