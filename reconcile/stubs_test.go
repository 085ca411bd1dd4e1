package reconcile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/validate"
)

// heldLease is a lease that is always held and never ages, until it is lost.
type heldLease struct {
	mu    sync.Mutex
	lost  bool
	token uint64
}

func (l *heldLease) Age() (time.Duration, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return 0, !l.lost
}

func (l *heldLease) Status() statefile.LeaseStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	return statefile.LeaseStatus{Held: !l.lost, Token: l.token, Holder: "test"}
}

func (l *heldLease) Run(ctx context.Context, _ func(statefile.LeaseStatus)) error {
	<-ctx.Done()
	return ctx.Err()
}

func (l *heldLease) Release(context.Context) error { return nil }

// syncBuffer collects a log.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// memorySource is a branch whose polls can fail.
type memorySource struct {
	fleettest.Branch
	problem atomic.Pointer[error]
}

func (s *memorySource) fail(err error) { s.problem.Store(&err) }

func (s *memorySource) Poll(ctx context.Context) (*gitsource.Revision, error) {
	if err := s.problem.Load(); err != nil && *err != nil {
		return nil, *err
	}
	return s.Branch.Poll(ctx)
}

// revisions returns the commits, oldest first.
func (s *memorySource) revisions() []*gitsource.Revision {
	log := s.Log(s.Tip())
	slices.Reverse(log)
	return log
}

// modelNodes implements Nodes on the model.
type modelNodes struct{ model.Nodes[gate.Session] }

func nodesOn(c model.Client) gate.Nodes { return modelNodes{model.Nodes[gate.Session]{Client: c}} }

func (n modelNodes) Recovery() recovery.Nodes { return model.Nodes[recovery.Session]{Client: n.Client} }

// silentNodes don't answer; those of a cluster may take their time about it.
type silentNodes struct {
	delay time.Duration
	looks *sync.Map
}

func (n silentNodes) Observe(ctx context.Context, target talos.Target) talos.Observation {
	count, _ := n.looks.LoadOrStore(target.Name, new(atomic.Int64))
	count.(*atomic.Int64).Add(1)
	select {
	case <-time.After(n.delay):
	case <-ctx.Done():
	}
	return talos.Observation{Problem: target.Name + " can't be reached: connection refused"}
}

func (n silentNodes) Dial(context.Context, talos.Target) (gate.Session, error) {
	return nil, errors.New("connection refused")
}

func (n silentNodes) DialMaintenance(context.Context, talos.Target, string) (gate.Session, error) {
	return nil, errors.New("connection refused")
}

func (n silentNodes) Recovery() recovery.Nodes { return nil }

func (n silentNodes) Member(talos.Target) backup.Node { return nil }

func (n silentNodes) Close() error { return nil }

// bench is an agent over a repository in memory and machines that don't answer.
type bench struct {
	t      *testing.T
	files  fstest.MapFS
	source *memorySource
	store  *countedStore
	key    fleettest.Key
	wrong  bool
	log    *syncBuffer
	agent  *Agent
	looks  sync.Map
	delay  map[string]time.Duration
	mu     sync.Mutex
}

// countedStore counts writes, and fails while told to.
type countedStore struct {
	objectstore.Store
	mu     sync.Mutex
	puts   int
	broken error
}

func (s *countedStore) Put(ctx context.Context, key string, data []byte, cond objectstore.If) (string, error) {
	s.mu.Lock()
	s.puts++
	broken := s.broken
	s.mu.Unlock()
	if broken != nil {
		return "", broken
	}
	return s.Store.Put(ctx, key, data, cond)
}

func (s *countedStore) Get(ctx context.Context, key, known string) (*objectstore.Object, error) {
	s.mu.Lock()
	broken := s.broken
	s.mu.Unlock()
	if broken != nil {
		return nil, broken
	}
	return s.Store.Get(ctx, key, known)
}

func (s *countedStore) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.broken = err
}

func (s *countedStore) writes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.puts
}

func newBench(t *testing.T, clusters ...string) *bench {
	b := &bench{t: t, files: fstest.MapFS{}, source: &memorySource{}, log: &syncBuffer{}, delay: map[string]time.Duration{}}
	b.key, b.store = fleettest.NewKey(), &countedStore{Store: storetest.NewMemory()}
	for n, name := range clusters {
		b.addCluster(name, n)
	}
	b.source.Push(b.files)
	return b
}

func (b *bench) write(name, text string) {
	b.files[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o644}
}

func (b *bench) addCluster(name string, n int) {
	bundle := fleettest.Bundle()
	b.write("clusters/"+name+"/secrets.age", b.key.EncryptBundle(bundle))
	b.write("clusters/"+name+"/cluster.yaml", fleettest.Cluster(name, fleettest.ID(bundle), fmt.Sprintf("10.%d.0.10", n), 1))
	b.machine(name, n, name+"-cp", "controlplane", true)
}

func (b *bench) machine(cluster string, n int, name, role string, approved bool) {
	b.write("clusters/"+cluster+"/machines/"+name+".yaml", fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosMachine
metadata: {name: %s}
spec:
  clusterRef: {name: %s}
  role: %s
  endpoint: 10.%d.0.%d
  uuid: 4c4c4544-0039-4a10-8033-%012x
  approved: %t
`, name, cluster, role, n, len(b.files)+10, len(b.files)+n*256, approved))
}

func (b *bench) config() Config {
	engine, err := validator()
	require.NoError(b.t, err)
	scrubber := scrub.New()
	timing := core.DefaultTiming()
	timing.Busy, timing.Steady, timing.Held = 20*time.Millisecond, 20*time.Millisecond, 20*time.Millisecond
	return Config{Source: b.source, Validator: engine, PollInterval: 50 * time.Millisecond, Leases: []ShardLease{&heldLease{token: 1}}, Mark: "mark",
		Timing: timing, Clock: clock.RealClock{}, Clocks: statefile.SystemClocks(),
		Log: slog.New(scrubber.Handler(slog.NewTextHandler(b.log, nil))), Scrubber: scrubber,
		Identities: func() (*sealed.Identities, error) {
			b.mu.Lock()
			defer b.mu.Unlock()
			if b.wrong {
				return fleettest.NewKey().Identities, nil
			}
			return b.key.Identities, nil
		},
		OpenState: func(cluster string, bundle *secretbundle.Bundle) (gate.StateStore, error) {
			sealer := fleettest.Sealer(bundle)
			return statefile.OpenCluster(b.store, statefile.Options{Name: cluster, Sealer: sealer, WriterID: "agent"})
		},
		OpenNodes: func(bundle *secretbundle.Bundle) gate.Nodes { return silentNodes{looks: &b.looks} },
	}
}

func (b *bench) run(change func(*Config)) *Agent {
	config := b.config()
	if change != nil {
		change(&config)
	}
	agent, stop := start(config)
	b.t.Cleanup(stop)
	b.agent = agent
	return agent
}

func (b *bench) cluster(name string) ClusterReport {
	for _, c := range b.agent.Report().Clusters {
		if c.Name == name {
			return c
		}
	}
	return ClusterReport{}
}

// until waits until a cluster's report is as wanted.
func (b *bench) until(name string, is func(ClusterReport) bool) ClusterReport {
	b.t.Helper()
	require.Eventually(b.t, func() bool { return is(b.cluster(name)) }, ample, 5*time.Millisecond, "%+v\n%s", b.cluster(name).Ready, b.log)
	return b.cluster(name)
}

func applied(commit string) func(ClusterReport) bool {
	return func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Applied == commit }
}

func reason(reason string) func(ClusterReport) bool {
	return func(c ClusterReport) bool { return c.Ready.Reason == reason }
}

// ample only ends a test that hangs in real time.
const ample = 5 * time.Minute

var validator = sync.OnceValues(func() (*validate.Engine, error) { return validate.New() })

// start runs an agent in the background and gives it with what stops it.
func start(config Config) (agent *Agent, stop func()) { return startIn(context.Background(), config) }

func startIn(ctx context.Context, config Config) (agent *Agent, stop func()) {
	agent = New(config)
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = agent.Run(ctx)
	}()
	return agent, func() { cancel(); <-done }
}

// vault is the backup bucket: a real S3 server with the simulator, and memory with the model.
type vault struct {
	objects backup.Objects
	// real opens the S3 server as the agent does. It is nil on the model.
	real keeper.Opener
	// outage makes the bucket unreachable until end is called.
	outage func() (end func())
	spool  string
	config *Backups
}

func (v *vault) Open(ctx context.Context, fleet *schema.Fleet, b *schema.TalosEtcdBackup, owner backup.Owner) (*keeper.Place, error) {
	if v.real != nil {
		return v.real.Open(ctx, fleet, b, owner)
	}
	return placeOn(v.objects, owner), nil
}

func placeOn(objects backup.Objects, owner backup.Owner) *keeper.Place {
	return &keeper.Place{Destination: backup.NewDestination(objects, "prod", owner), Key: "backups", Close: func() error { return nil }}
}
