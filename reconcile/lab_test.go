//go:build !unit

package reconcile

import (
	"context"
	"flag"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/apid"
	"ichor.maesh.dev/test/talossim/safety"
)

// TestMain lets a test start this program again as an S3 server, and the agents in it as a drill.
func TestMain(m *testing.M) {
	drill.RunIfChild()
	revision.RunIfChild()
	s3gateway.RunIfChild()
	os.Exit(m.Run())
}

var simulate = flag.Bool("simulate", false, "run every scenario on the simulator instead of the model")

// lab runs whole agents against modelled or simulated machines. The same scenario works on either.
type lab struct {
	t    testing.TB
	farm farm
	// Either simulator or model is set.
	simulator *talossim.Farm
	model     *model.Cluster
	// poll is how often conditions are checked. limit only ends a test that hangs.
	poll, limit time.Duration

	fleet    *labFleet
	source   *memorySource
	store    objectstore.Store
	vault    *vault
	alice    *decidetest.Signer
	clock    aheadClock
	log      *syncBuffer
	scrubber *scrub.Scrubber
}

// onModel runs a scenario on the model, or with -simulate on the simulator.
func onModel(t *testing.T, controlPlanes, workers int, scenario func(*testing.T, *lab)) {
	if *simulate {
		scenario(t, newSimulatedLab(t, controlPlanes, workers))
		return
	}
	synctest.Test(t, func(t *testing.T) { scenario(t, newModelLab(t, controlPlanes, workers)) })
}

// onBoth also runs the scenario on the simulator, in the integration tier. Use it once per procedure.
func onBoth(t *testing.T, controlPlanes, workers int, scenario func(*testing.T, *lab)) {
	if !*simulate {
		t.Run("model", func(t *testing.T) { onModel(t, controlPlanes, workers, scenario) })
	}
	t.Run("simulator", func(t *testing.T) { scenario(t, newSimulatedLab(t, controlPlanes, workers)) })
}

// step names a part of a scenario. testing/synctest allows no subtests.
func step(t *testing.T, name string, do func(*testing.T)) {
	t.Helper()
	t.Log(name)
	do(t)
}

// labWorld names where onModel runs, for the crash matrix.
func labWorld() string {
	if *simulate {
		return crashmatrix.Simulated
	}
	return crashmatrix.Modelled
}

// labFleet is the working tree of the lab's repository.
type labFleet struct {
	key    fleettest.Key
	bundle *secretbundle.Bundle
	files  fstest.MapFS
}

func (f *labFleet) write(name, text string) {
	f.files[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
}

// newLab pushes a fleet that wants all the machines.
func newLab(t testing.TB, machines farm, controlPlanes int) *lab {
	f := &labFleet{key: fleettest.NewKey(), bundle: fleettest.Bundle(), files: fstest.MapFS{}}
	l := &lab{t: t, farm: machines, fleet: f, source: &memorySource{}, store: storetest.NewMemory(), alice: decidetest.NewSigner(t),
		clock: aheadClock{ahead: &atomic.Int64{}}, log: &syncBuffer{}, scrubber: scrub.New()}
	f.write("clusters/prod/secrets.age", f.key.EncryptBundle(f.bundle))
	f.write("clusters/prod/cluster.yaml", fleettest.Cluster("prod", l.id(), machines[0].Address(), controlPlanes))
	for n, m := range machines {
		f.write("clusters/prod/machines/"+m.Name()+".yaml", fleettest.Machine("prod", m.Name(), m.Address(), m.UUID(), fleettest.Approved(n)))
	}
	l.source.Push(f.files)
	t.Cleanup(func() {
		if t.Failed() || os.Getenv("LAB_LOG") != "" {
			t.Log(l.log)
		}
	})
	return l
}

// amend replaces the repository's history with the working tree.
func (l *lab) amend() {
	l.source.Reset("")
	l.source.Push(l.fleet.files)
}

func (l *lab) config(writer string) Config {
	engine, err := validator()
	require.NoError(l.t, err)
	signers := decidetest.SignersOf(l.t, l.alice.Line("alice", `namespaces="ichor-operation@prod,ichor-override@prod"`))
	c := Config{
		Source: l.source, Validator: engine, Leases: []ShardLease{&heldLease{token: 1}}, Mark: objectstore.LocationHash(l.store),
		TrustedNetworks: []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}, Clock: l.clock, Clocks: aheadClocks{l.clock, time.Now()},
		PollInterval: 30 * time.Second, Timing: core.DefaultTiming(), RecoveryTiming: recovery.DefaultTiming(),
		Log: slog.New(l.scrubber.Handler(slog.NewTextHandler(l.log, nil))), Scrubber: l.scrubber,
		Identities: func() (*sealed.Identities, error) { return l.fleet.key.Identities, nil },
		Signers:    func() (*operation.AllowedSigners, error) { return signers, nil },
		OpenState: func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			return statefile.OpenCluster(l.store, statefile.Options{Name: cluster, Sealer: fleettest.Sealer(bundle), WriterID: writer})
		},
		OpenKubernetes: l.openKubernetes,
		OpenNodes:      l.openNodes,
	}
	if l.vault != nil {
		c.Backups = l.vault.config
	}
	// Passes are what costs CPU, so both kinds of lab make fewer than usual.
	c.Timing.Busy, c.Timing.Steady, c.Timing.Held, c.RecoveryTiming.Look = 10*time.Second, 30*time.Second, 30*time.Second, 10*time.Second
	if l.model == nil {
		c.PollInterval, c.Timing, c.RecoveryTiming = time.Second, c.Timing.Scaled(simulatorScale), c.RecoveryTiming.Scaled(simulatorScale)
		c.Timing.Busy, c.Timing.Steady, c.Timing.WriterQuiet = 300*time.Millisecond, 500*time.Millisecond, 300*time.Millisecond
		c.RecoveryTiming.Look, c.RecoveryTiming.Settle = 300*time.Millisecond, 300*time.Millisecond
		// Only lab.turn may cause these retries, never a busy host.
		c.RecoveryTiming.Again, c.RecoveryTiming.Broken = recovery.DefaultTiming().Again, recovery.DefaultTiming().Broken
	}
	return c
}

// aheadClock is a clock that lab.turn can advance.
type aheadClock struct {
	clock.RealClock
	ahead *atomic.Int64
}

func (c aheadClock) Now() time.Time                     { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c aheadClock) Since(then time.Time) time.Duration { return c.Now().Sub(then) }

type aheadClocks struct {
	clock aheadClock
	start time.Time
}

func (c aheadClocks) Now() statefile.Instant {
	since := c.clock.Since(c.start)
	return statefile.Instant{Monotonic: since, Boot: since, Wall: c.clock.Now().Round(0)}
}

// turn lets time pass. On the simulator only the agents' clocks advance.
func (l *lab) turn(d time.Duration) {
	if l.model != nil {
		time.Sleep(d)
	} else {
		l.clock.ahead.Add(int64(d))
	}
}

// await polls until the condition holds.
func (l *lab) await(condition func() bool, message ...any) {
	l.t.Helper()
	for deadline := time.Now().Add(l.limit); !condition(); time.Sleep(l.poll) {
		if time.Now().After(deadline) {
			require.FailNow(l.t, "timed out", message...)
		}
	}
}

// run runs an agent until done accepts a report, and returns that report.
func (l *lab) run(config Config, done func(Report) bool) (report Report) {
	l.t.Helper()
	agent, stop := start(config)
	defer stop()
	defer func() {
		if l.t.Failed() {
			l.t.Log("problems:", report.Problems())
		}
	}()
	l.await(func() bool { report = agent.Report(); return done(report) })
	return report
}

// runUntilKilled is run for an agent that can die. It returns where it did.
func (l *lab) runUntilKilled(config Config, done func(Report) bool, dies func(string) bool) (killed bool, at string) {
	l.t.Helper()
	p := newTap(dies)
	l.run(tapped(config, p), func(r Report) bool { return p.Err() != nil || done(r) })
	return p.Err() != nil, p.DiedAt()
}

func allReady(r Report) bool {
	for _, c := range r.Clusters {
		if !c.Ready.Status {
			return false
		}
	}
	return len(r.Clusters) > 0
}

// accepted counts the calls of a method that machines accepted, by machine.
func (l *lab) accepted(method string) map[string]int {
	counts := map[string]int{}
	for _, node := range l.farm {
		for _, entry := range node.Journal() {
			if entry.Accepted && strings.HasSuffix(entry.Method, "/"+method) {
				counts[node.Name()]++
			}
		}
	}
	return counts
}

// mutating counts the calls that would change something and that machines accepted.
func (l *lab) mutating() int {
	n := 0
	for _, node := range l.farm {
		for _, entry := range node.Journal() {
			if entry.Accepted && entry.Mutating {
				n++
			}
		}
	}
	return n
}

// promisesKept checks the machines' journals against the audit.
func (l *lab) promisesKept() {
	l.t.Helper()
	h := safety.History{Calls: map[string][]apid.Entry{}, ControlPlanes: l.controlPlanes()}
	for _, node := range l.farm {
		h.Calls[node.Name()] = node.Journal()
	}
	if l.simulator != nil {
		h.Starts = l.simulator.World().Versions.Starts()
	}
	h.Events = l.events()
	require.NotEmpty(l.t, h.Events)
	require.Empty(l.t, safety.Check(h))
}

// events returns the audit.
func (l *lab) events() []statefile.Event {
	report, err := statefile.VerifyAudit(context.Background(), l.store, fleettest.Sealer(l.fleet.bundle), "prod")
	require.NoError(l.t, err)
	return report.Events
}
