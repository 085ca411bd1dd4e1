package soak

import (
	"cmp"
	"slices"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/model"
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
	// Name is "procedure/step". Operation is empty for an upgrade that a commit started.
	Name, Operation string
	At              time.Time
	// Remaining lists the Talos calls that the release went on to make for the procedure.
	// With an Outcome, it lists only reboots and installs.
	Remaining []string
	Outcome   *outcome        `json:",omitempty"`
	Workloads *savedWorkloads `json:",omitempty"`
	Drain     *savedDrain     `json:",omitempty"`

	State, Backups []*objectstore.Object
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

	// A fixture may lack these. Tried is a config in try mode.
	Version, Image, Schematic string        `json:",omitempty"`
	Off, PersistentShown      bool          `json:",omitempty"`
	Tried                     []byte        `json:",omitempty"`
	Install                   *savedInstall `json:",omitempty"`
	// Active is the running config, if Config is only staged.
	Active []byte `json:",omitempty"`
	// StopsBootWith is a setting that stops the boot of only this machine.
	StopsBootWith string `json:",omitempty"`
}

// savedInstall is an install that a machine accepted in its current boot.
type savedInstall struct {
	Image string
	At    time.Time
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

// describeCall names a call and its machine, and the components whose image it changes.
func describeCall(m *model.Machine, call taken) string {
	text := call.Action + " " + m.Name
	for _, c := range []render.Component{render.APIServer, render.ControllerManager, render.Scheduler, render.Kubelet} {
		if call.Config != nil && m.Active != nil && call.Config.Images.Of(c) != m.Active.Images.Of(c) {
			text += " " + string(c)
		}
	}
	return text
}

// awaitCompleted waits until the cluster is Ready and the operation, or else the upgrade, has
// completed. If the cluster shuts down, it calls off and powers the machines on five minutes later.
func awaitCompleted(t *testing.T, r *run, operation string, off func()) {
	t.Helper()
	c := r.w.clusters[0]
	completed := func() bool {
		state := r.stateOf(c)
		if state != nil && state.ShutdownStage() == clusterstate.ShutdownOff && off != nil {
			r.locked(off)
			off = nil
			time.Sleep(5 * time.Minute)
			for _, m := range c.Machines {
				r.locked(m.PowerOn)
			}
		}
		return state != nil && readout.Of(state.Ready).Status && !inProgress(state, operation)
	}
	if !r.until(2*time.Hour, completed) {
		t.Fatalf("%s did not complete", cmp.Or(operation, "the upgrade"))
	}
}

func inProgress(state *clusterstate.State, operation string) bool {
	if operation == "" {
		return state.Upgrade != nil
	}
	return !slices.ContainsFunc(state.Operations, func(op *clusterstate.OperationState) bool {
		return op.Name == operation && op.Phase == clusterstate.OperationCompleted
	})
}
