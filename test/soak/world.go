package soak

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/storetest"
)

// epoch is when every history begins.
var epoch = time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC)

// World is everything outside of the agents.
type World struct {
	seed uint64
	keys *Keys
	// author is that of the next commits, or "" for alice.
	author string
	// began is when the history began. grid is how often a clone of the repository answers.
	began time.Time
	grid  time.Duration
	// foreground, if set, is what a process runs instead of the agent's loop.
	foreground func(context.Context, *process)
	// adapt, if set, gives a process other machines than the modelled ones; nothing is judged by the monitor then.
	adapt func(*process, reconcile.Config) reconcile.Config
	// migrates makes every second process of a host find the states in format 1.
	migrates bool
	// unjudged turns the monitor off, whose work would distort a benchmark.
	unjudged bool
	sabotage
	// slowdown is the [model.Cluster.Slowdown] of each cluster.
	slowdown int

	// mu guards all of the world. Nobody sleeps while holding it.
	mu       sync.Mutex
	clusters []*cluster
	// stateStore is the state that the agents use, and idle is the other computer's.
	stateStore
	idle stateStore
	// bucket holds the backups of all clusters. spools is the folder in which processes keep
	// what is on its way there; empty where no cluster has backups.
	bucket  *storetest.Memory
	spools  string
	git     *fleettest.Branch
	monitor *monitor
	hosts   []*host
	lines   []string
	// bucketDown makes the backups' bucket unavailable, while the state's store works.
	bucketDown bool
	// bucketSilent makes each call to the backups' bucket hang for longer than a shutdown waits.
	bucketSilent bool
	// indexStuck makes the backups' bucket refuse writes to the index, while it stores snapshots.
	indexStuck bool
	// inbox lets the agents read operations from the state's store.
	inbox bool
	// faults counts what befell, by kind.
	faults map[string]int
	calls  map[string]int
	// onWrite, if set, sees each state that is written.
	onWrite func(*clusterstate.State)
	// editedByHand is set once someone other than an agent has changed a config.
	editedByHand bool
	// agentFailed is when an agent was last killed.
	agentFailed time.Time
}

// cluster is a modelled cluster with its secrets.
type cluster struct {
	*model.Cluster
	number int
	keys   *ClusterKeys
	// parallel is how many workers may be interrupted at once, or zero for one. zones are by machine.
	parallel int
	zones    map[string]string
	// metadata belongs to the objects in its bucket.
	metadata sync.Map
	// state is stateData, decoded.
	state     *clusterstate.State
	stateData []byte
	change    change
	// cloud is the platform that its machines must keep, or "" if that is not checked.
	cloud string
	// twoNetworks gives each machine a second link, on privateNetwork.
	twoNetworks bool
	// degradedAt is when a history made its storage fail, if it did.
	degradedAt time.Time
}

func newWorld(seed uint64, keys *Keys) *World {
	w := &World{seed: seed, keys: keys, began: epoch, grid: 30 * time.Second, bucket: storetest.NewMemory(),
		stateStore: newStateStore("memory://soak"), idle: newStateStore("memory://other-computer"),
		git: &fleettest.Branch{}, faults: map[string]int{}, calls: map[string]int{}}
	w.monitor = newMonitor(w)
	return w
}

// say puts a line into the history.
func (w *World) say(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sayLocked(format, args...)
}

func (w *World) sayLocked(format string, args ...any) {
	w.lines = append(w.lines, fmt.Sprintf("%9s  ", time.Since(w.began).Truncate(time.Millisecond))+fmt.Sprintf(format, args...))
}

// befell counts a fault.
func (w *World) befell(kind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults[kind]++
}

// draw gives a number from the seed and a name: the same for the same, whatever else happened before.
func (w *World) draw(parts ...any) uint64 {
	return model.Draw(w.seed, parts...)
}

// span gives a time between least and most for a name.
func (w *World) span(least, most time.Duration, parts ...any) time.Duration {
	return least + time.Duration(w.draw(parts...)%uint64(most-least))
}

func (w *World) addCluster(name string, number int, keys *ClusterKeys) *cluster {
	c := &cluster{Cluster: model.New(name, w.seed), number: number, keys: keys}
	c.Locker, c.Slowdown = &w.mu, w.slowdown
	w.clusters = append(w.clusters, c)
	return c
}

// addMachine puts a new machine, in maintenance mode, into the rack.
func (w *World) addMachine(c *cluster, name string, role schema.Role) *model.Machine {
	last := 11 + len(c.Machines)
	ip := netip.AddrFrom4([4]byte{10, byte(last / 250), byte(c.number), byte(last%250 + last/250)}).String()
	m := c.Add(name, role, ip, fmt.Sprintf("4c4c4544-00%02x-4000-8000-%012x", c.number, last))
	m.Cloud = c.cloud
	if c.twoNetworks {
		m.SecondIP = secondAddress(m)
	}
	return m
}

// run lets the world's own time pass until stop is closed: each second the machines do what they do by themselves.
func (w *World) run(stop <-chan struct{}) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-stop:
			return
		case <-ticker.C:
			w.mu.Lock()
			for _, c := range w.clusters {
				c.Tick()
				w.monitor.oneEtcd(c)
				w.monitor.keepsPlatform(c)
				w.monitor.sampleDamage(c)
			}
			w.monitor.reports.tick()
			w.mu.Unlock()
			w.endLodgers()
		}
	}
}

// history is what happened, as text.
func (w *World) history() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.lines, "\n")
}
