package reconcile

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/storetest"
)

// mortals is what is made once for many worlds: keys take long to make.
type mortals struct {
	bundle  *secretbundle.Bundle
	sealer  *statefile.Sealer
	alice   *decidetest.Signer
	signers *operation.AllowedSigners
}

func newMortals(t *testing.T) *mortals {
	t.Helper()
	m := &mortals{bundle: fleettest.Bundle(), alice: decidetest.NewSigner(t)}
	m.sealer = fleettest.Sealer(m.bundle)
	m.signers = decidetest.SignersOf(t, m.alice.Line("alice", `namespaces="ichor-operation@prod,ichor-override@prod"`))
	return m
}

// world is what outlives an agent: modelled machines and their Kubernetes, the store with the state, and signed files in Git.
type world struct {
	*mortals
	t     *testing.T
	story *decidetest.Story
	model *decidetest.Scripted
	store *storetest.Memory
	files []core.Submitted
	// agents counts those that were started, snapshots what the keeper of the backups stored.
	agents, snapshots int
	// configs says that machines take configs.
	configs bool
	// unheard says of which writes of the state the acknowledgement is lost.
	unheard func(write string) bool
}

// newWorld lets a script of the transcripts make the machines; the state that it leads to is put into a new store.
func (m *mortals) newWorld(t *testing.T, script string) *world {
	t.Helper()
	s := &decidetest.Story{T: t}
	for _, line := range strings.Split(strings.TrimSpace(script), "\n") {
		s.Do(strings.TrimSpace(line))
	}
	w := &world{mortals: m, t: t, story: s, model: s.Drive.Model, store: storetest.NewMemory()}
	s.Drive.Overlay, s.Drive.Operations, s.Drive.Begun = s.Overlay, nil, nil
	s.Drive.Cluster.Object.Spec.ID = schema.ClusterID(m.bundle.ClusterID())
	clear(w.model.Accepted)
	state := core.CloneState(s.Drive.State)
	require.Nil(t, state.LoneIntent())
	state.OperationsFrom = "c0"
	require.NoError(t, w.handle("nobody").Create(t.Context(), state))
	return w
}

func (w *world) handle(writer string) *statefile.Cluster {
	cluster, err := statefile.OpenCluster(w.store, statefile.Options{Name: "prod", Sealer: w.sealer, WriterID: writer, Clock: modelClock{model: w.model}})
	require.NoError(w.t, err)
	return cluster
}

func (w *world) state() *clusterstate.State {
	w.t.Helper()
	state, err := w.handle("reader").Load(w.t.Context())
	require.NoError(w.t, err)
	return state
}

// sign puts a signed file into Git, or an adoption into the inbox, so that it counts for this state.
func (w *world) sign(name, body string) {
	w.t.Helper()
	text := decidetest.OperationText(name, schema.ClusterID(w.bundle.ClusterID()), w.model.Now, 4*time.Hour, body)
	read, refusal := operation.Read(name+".yaml", []byte(text))
	require.Nil(w.t, refusal, "%s: %+v", text, refusal)
	override := false
	if controlled, _ := read.Spec.Controlled(); controlled != "" {
		op := decidetest.OperationNamed(w.state(), controlled)
		override = op != nil && op.Override
	}
	source := core.SourceGit
	if read.Spec.Kind.IsAdoption() {
		source = core.SourceInbox
	}
	w.files = append(w.files, core.Submitted{Source: source, File: "operations/" + name + ".yaml", Data: []byte(text), Digest: operation.Digest([]byte(text)),
		Kind: read.Spec.Kind, ExpiresAt: read.Spec.ExpiresAt, Signature: w.alice.Sign(text, operation.Namespaces(read.Spec, override)[0])})
}

// mortal is one agent's process, which dies where its tap says so.
type mortal struct {
	*worker
	world *world
	tap   *tap
	// snapshot says that this process is about to store a snapshot.
	snapshot bool
}

func (w *world) mortal(dies func(string) bool) *mortal {
	w.agents++
	p := newTap(dies)
	agent := New(Config{Leases: []ShardLease{&heldLease{token: uint64(w.agents)}}, Mark: "mark", Timing: core.DefaultTiming(), Clock: modelClock{model: w.model},
		Clocks: modelClocks{w.model}, Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New(),
		OpenKubernetes: func(*secretbundle.Bundle, []string) (gate.Kubernetes, error) {
			return tappedKubernetes{tap: p, inner: model.Kubernetes{Client: w.model.Client()}}, nil
		}})
	m := &mortal{worker: newWorker(agent, "prod"), world: w, tap: p}
	p.unheard = w.unheard
	m.secrets.declared, m.secrets.inUse, m.secrets.client = w.bundle, w.bundle, gate.AdaptNodes(tappedNodes{tap: p, inner: nodesOn(w.model.Client())})
	m.secrets.store = tappedState{tap: p, inner: w.handle(fmt.Sprintf("agent-%d", w.agents))}
	return m
}

// once is one pass: all of an agent's own, but that Git and the comparison of configs are the story's.
func (m *mortal) once(ctx context.Context) error {
	state, err := m.readState(ctx, false)
	if err != nil {
		return err
	}
	age := m.writer.age()
	in := m.world.story.Drive.Input()
	in.State, in.WriterAge = core.CloneState(state), &age
	m.calls.settleUnsent(in.State)
	in.Operations = &core.Operations{Commit: "c1", Nonce: objectstore.NewNonce(), Gone: map[string]bool{}, RunExisting: map[string]bool{}, Signers: m.world.signers,
		Refused: map[string]*operation.Refusal{}, Files: m.world.files, Begun: m.operations.begun, Taken: m.operations.taken, Judged: m.operations.judged}
	plan := decide.Decide(in)
	if plan.NeedKubernetes {
		in.Kubernetes = m.kube.look(ctx, in.Cluster, &in)
		plan = decide.Decide(in)
	}
	if plan.NeedGates {
		in.Gates.View = m.kube.observeGates(ctx, &in, plan.Next)
		plan = decide.Decide(in)
	}
	if plan.NeedBackups {
		in.Backups = m.world.story.Drive.Listing
		plan = decide.Decide(in)
	}
	if err := m.writer.store(ctx, state, plan); err != nil {
		return err
	}
	for _, digest := range plan.Judged {
		m.operations.judged[digest] = true
	}
	if settled, err := m.operations.begin(ctx, plan); err != nil || settled {
		return err
	}
	if !m.world.configs { // whether one is due is not what is tried there
		plan.Actions = slices.DeleteFunc(plan.Actions, func(a core.Action) bool {
			return a.Kind == core.ActTry || a.Kind == core.ActStage || a.Kind == core.ActFirstConfig
		})
	}
	m.calls.configFor = m.world.wantedConfig
	if _, err := m.calls.act(ctx, in.Cluster, plan, in); err != nil {
		return err
	}
	return m.keep(ctx)
}

// wantedConfig is the config that each machine should run, which is its own digest.
func (w *world) wantedConfig(*schema.TalosMachine, core.Action, core.Seen) (*render.Rendered, error) {
	return &render.Rendered{Bytes: []byte(w.story.Drive.Wanted), Digest: w.story.Drive.Wanted}, nil
}

// keep is what the keeper of the backups does about a request, in the writes in which it does it.
func (m *mortal) keep(ctx context.Context) error {
	state, _ := m.secrets.store.Known()
	for name, memory := range state.Backups {
		r := memory.Request
		if r == nil || !r.Done.IsZero() {
			continue
		}
		change := func(what string, f func(*clusterstate.BackupRequest)) error {
			return m.secrets.store.Swap(ctx, func(s *clusterstate.State) error { f(s.Backups[name].Request); return nil }, statefile.Event{Action: what})
		}
		at := core.Stamp(m.world.model.Now)
		switch {
		case r.Started.IsZero():
			m.snapshot = true
			return change("SnapshotBegun", func(r *clusterstate.BackupRequest) { r.Started = at })
		case !m.snapshot: // another process began it, and died
			return change("SnapshotLost", func(r *clusterstate.BackupRequest) {
				r.Done, r.Outcome = at, diag.New("failed: the agent that took it is gone")
			})
		}
		if err := m.tap.Around("snapshot", func() error { m.world.snapshots++; return nil }); err != nil {
			return err
		}
		return change("SnapshotStored", func(r *clusterstate.BackupRequest) {
			r.Done, r.Stored, r.Outcome = at, true, diag.New("stored etcd.snapshot.age")
		})
	}
	return nil
}

// aTurn is how much time passes after a pass that did something; after those that do nothing it is more and more.
const aTurn = 5 * time.Second

// live lets an agent work until done says so, or it dies; true where it died.
func (w *world) live(dies func(string) bool, done func(*clusterstate.State) bool) (killed bool, at string) {
	w.t.Helper()
	points := 0
	m := w.mortal(func(point string) bool { points++; return dies != nil && dies(point) })
	var last error
	turn := aTurn
	for range 300 {
		before := points
		last = m.once(w.t.Context())
		if m.tap.Err() != nil {
			return true, m.tap.DiedAt()
		}
		if turn = min(2*turn, time.Minute); points > before {
			turn = aTurn
		}
		w.model.Advance(turn)
		if state, _ := m.secrets.store.Known(); state != nil && done(state) {
			return false, ""
		}
	}
	state := w.state()
	for _, op := range state.Operations {
		w.t.Logf("%s %s (%s): %s", op.Name, op.Phase, op.Step, display.Text(op.Message))
	}
	require.Fail(w.t, "it never ends", "intent %+v, lock %+v, rollout %+v, cordoned %v, last error %v", state.LoneIntent(), state.Lock, statetest.Alone(state).Rollout, w.cordoned(), last)
	return false, ""
}

// quiet says whether nothing is under way or left behind.
func (w *world) quiet(s *clusterstate.State) bool {
	return s.LoneIntent() == nil && s.Lock == nil && len(w.cordoned()) == 0
}

func (w *world) cordoned() []string {
	var names []string
	for _, name := range w.model.Names() {
		if k := w.model.Nodes[name].Node; k != nil && k.Unschedulable {
			names = append(names, name)
		}
	}
	return names
}

// modelClock is the model's time.
type modelClock struct {
	clock.RealClock
	model *decidetest.Scripted
}

func (c modelClock) Now() time.Time                       { return c.model.Now }
func (c modelClock) Since(then time.Time) time.Duration   { return c.model.Now.Sub(then) }
func (c modelClock) NewTimer(d time.Duration) clock.Timer { panic("nobody waits in a model") }

// modelClocks are three clocks that agree.
type modelClocks struct{ model *decidetest.Scripted }

func (c modelClocks) Now() statefile.Instant {
	since := c.model.Now.Sub(time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC))
	return statefile.Instant{Monotonic: since, Boot: since, Wall: c.model.Now}
}
