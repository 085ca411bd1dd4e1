package soak

import (
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// releaseFixture is what a released agent stored while it ran operations.
// See test/compat/README.md.
type releaseFixture struct {
	// The keys are generated for the fixture and protect nothing.
	AgeIdentity, Bundle, AllowedSigners string
	Checkpoints                         []*checkpoint
}

// checkpoint is what the agent would have left behind if it had been killed at one instant.
type checkpoint struct {
	Name, Operation string
	At              time.Time
	// Remaining lists the Talos calls that the release went on to make for the operation.
	Remaining []string

	State, Backups []*statefile.Object
	Labels         map[string]map[string]string
	Commits        []savedCommit
	LastGood       string

	Machines     []savedMachine
	Etcds        []savedEtcd
	NextMemberID uint64

	// Signed and SnapshotKeys initialize the monitor.
	Signed       map[string]bool
	SnapshotKeys map[string]int64
}

type savedCommit struct {
	Subject string
	At      time.Time
	Files   fstest.MapFS
}

type savedMachine struct {
	Name, Role, Stage, DownFor string
	Boot                       int
	Config, Upload             []byte
	// Etcd is an index into checkpoint.Etcds, or -1.
	Etcd                    int
	Member                  uint64
	Service, ServiceMessage string
	Node                    kube.Node
	Pods                    int

	Since, ServiceChanged, ServesUntil, KubeletStarted time.Time
}

type savedEtcd struct {
	Members  []talos.EtcdMember
	Leader   uint64
	Started  time.Time
	Data     []byte
	Revision int64
}

// newFixtureRun returns a run with backups enabled, one empty cluster and one agent host.
func newFixtureRun(t *testing.T, keys *Keys, agent string) (*run, *cluster) {
	r := &run{w: newWorld(1, keys), keys: keys, stopping: make(chan struct{}),
		fleet: &fleet{operations: map[string]string{}}}
	r.w.spools = t.TempDir()
	r.hosts = []*host{{w: r.w, name: agent, number: 1, links: map[string]*link{}}}
	r.w.hosts = r.hosts
	return r, r.w.addCluster("prod", 1, keys.Clusters[0])
}

// startFixtureRun starts the machines and the agent.
func startFixtureRun(t *testing.T, r *run) (stop func()) {
	var world sync.WaitGroup
	world.Go(func() { r.w.run(r.stopping) })
	r.supervised.Go(func() { r.supervise(r.hosts[0]) })
	return func() {
		r.end()
		world.Wait()
		time.Sleep(2 * time.Minute) // Let calls in flight time out.
		if t.Failed() {
			t.Log(r.w.history(), "\n", r.hosts[0].process.log)
		}
	}
}

// awaitCompleted waits until the operation has completed and the cluster is Ready.
func awaitCompleted(t *testing.T, r *run, operation string) {
	t.Helper()
	completed := func() bool {
		if state := r.stateOf(r.w.clusters[0]); state != nil && state.Ready.Status {
			for _, op := range state.Operations {
				if op.Name == operation {
					return op.Phase == statefile.OperationCompleted
				}
			}
		}
		return false
	}
	if !r.until(time.Hour, completed) {
		t.Fatalf("%s did not complete", operation)
	}
}
