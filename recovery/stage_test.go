package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/revision"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/storetest"
)

// fenceFunc is told of each intent.
type fenceFunc func(Intent)

func (f fenceFunc) Hold(context.Context) error { return nil }

func (f fenceFunc) Check(context.Context) error { return nil }

func (f fenceFunc) Begin(_ context.Context, i Intent) error { f(i); return nil }

// stage is a world with a marker's store.
type stage struct {
	*world
	t      *testing.T
	store  *storetest.Memory
	sealer *statefile.Sealer
	file   string
	wipe   []string
	holder string
	own    string
	target string
	said   []string
	// kubernetes is nil where no way to it is known.
	kubernetes *testCluster
	cancel     bool
	// resumed: a person has each process go on.
	resumed bool
}

func newStage(t *testing.T, w *world, wipe ...string) *stage {
	t.Helper()
	sealer, err := statefile.NewSealer("cluster", "secret", "")
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "snapshot.db")
	require.NoError(t, os.WriteFile(file, snapshot(), 0o600))
	return &stage{world: w, t: t, store: storetest.NewMemory(), sealer: sealer, file: file, wipe: wipe}
}

// marker is a new recovery of all machines of the world on the first.
func (s *stage) marker() *Marker {
	m := &Marker{ID: "recover:0123456789abcdef", Cluster: Cluster{Name: "prod", ID: "1f3a9c0d2b4e6f78"}, Wipe: s.wipe,
		Snapshot: Snapshot{Name: "snapshot.db", Revision: 7, Keys: 42, Raised: 1_000_000_007}}
	for name, b := range s.machines {
		list := &m.Machines
		if !b.ControlPlane() {
			list = &m.Workers
		}
		*list = append(*list, Machine{Name: name, Endpoint: name, UUID: b.UUID})
	}
	for _, list := range [][]Machine{m.Machines, m.Workers} {
		slices.SortFunc(list, func(a, b Machine) int { return strings.Compare(a.Name, b.Name) })
	}
	m.Target, m.Holder, m.Own = cmp.Or(s.target, m.Machines[0].Name), s.holder, s.own
	return m
}

var snapshot = sync.OnceValue(func() []byte { return model.NewSnapshot(map[string]string{"key": ""}, 1_000_000_100) })

// mortal is a process that dies at its point number at, or before the named action.
type mortal struct {
	*crashmatrix.Process
	points, at int
	before     string
	end        context.CancelFunc
}

// mortalMarker has a point before and after each write.
type mortalMarker struct {
	*backup.Marker
	process *mortal
}

func (m mortalMarker) Swap(ctx context.Context, content json.RawMessage) error {
	return m.process.Around("marker", func() error { return m.Marker.Swap(ctx, content) })
}

func runs(m *model.Machine, e *model.Etcd) bool {
	return e.Has(m.Member) && e.Alive(m.Cluster, m.Member)
}

// process is a run of the command that dies at one of its points, or at none.
func (s *stage) process(at int) (*Run, *mortal, context.Context) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	s.t.Cleanup(cancel)
	p := &mortal{at: at, end: cancel}
	p.Process = crashmatrix.NewProcess(func(point string) bool {
		if p.points++; p.points == p.at || point == "before "+p.before {
			cancel()
		}
		return ctx.Err() != nil
	})
	r := &Run{
		Nodes: editedNodes{model.Nodes[Session]{Client: s.client(p)}, s.world}, Marker: mortalMarker{backup.NewMarker(s.store, s.sealer), p}, Fence: NoFence{},
		Prepared: &revision.Prepared{Path: s.file}, Clock: s.clock, Clocks: turnedClocks{s.clock}, Timing: DefaultTiming(), Scrubber: scrub.New(),
		Config: func(name string, seen talos.Observation) (Config, string) {
			return Config{Bytes: []byte("digest"), Digest: "digest"}, ""
		},
		Count: func(context.Context, io.Reader, int64) (revision.Contents, error) { return s.held, nil },
		Say:   func(line string) { s.said = append(s.said, line) }, Cancel: s.cancel,
	}
	if s.kubernetes != nil {
		s.kubernetes.Client = s.client(p)
		s.kubernetes.Reach, r.Kubernetes = s.kubernetes.reach, s.kubernetes
	}
	return r, p, ctx
}

// begin does what the command does at its start: a new marker, or the one that is there.
func (s *stage) begin(ctx context.Context, r *Run) error {
	content, err := r.Marker.Read(ctx)
	if err != nil {
		return err
	}
	m := s.marker()
	if content != nil {
		if m, err = DecodeMarker(content); err != nil {
			return err
		}
		if m.Phase == PhaseDone {
			r.marker = m
			return nil
		}
		if s.resumed {
			m.Resume(s.clock.Now(), m.Pause+1)
		}
	}
	return r.Begin(ctx, m)
}

// read gives the marker as it stands in the store.
func (s *stage) read() (*Marker, error) {
	content, err := backup.NewMarker(s.store, s.sealer).Read(s.t.Context())
	if err != nil {
		return nil, err
	}
	return DecodeMarker(content)
}

// run is a whole run.
func (s *stage) run(at int) (*Marker, int, error) {
	r, p, ctx := s.process(at)
	if err := s.begin(ctx, r); err != nil {
		return nil, p.points, err
	}
	m, err := r.Go(ctx)
	return m, p.points, err
}

// requireWhole says that there is one etcd, of all machines, recovered once from the snapshot on the target.
func (s *stage) requireWhole(m *Marker) {
	s.t.Helper()
	require.Equal(s.t, PhaseDone, m.Phase)
	require.Empty(s.t, s.wrong)
	require.False(s.t, m.Cancelled)
	require.Len(s.t, s.Etcds, 2, "the old etcd and one recovery")
	require.Len(s.t, s.recovered().Members, len(m.Machines))
	for _, one := range m.Machines {
		require.True(s.t, runs(s.machines[one.Name], s.recovered()), one.Name)
		require.Empty(s.t, s.machines[one.Name].Node.CordonedBy)
	}
	at := slices.IndexFunc(s.recovered().Members, func(member talos.EtcdMember) bool { return member.Name == m.Target })
	require.True(s.t, s.recovered().Members[at].Restored())
	for _, one := range s.accepted {
		if strings.HasPrefix(one, "recover ") || strings.HasPrefix(one, "upload ") {
			require.True(s.t, strings.HasSuffix(one, " "+m.Target), one)
		}
	}
}

// requireOld says that there is the old etcd, of all machines, and that nothing was lost.
func (s *stage) requireOld(m *Marker) {
	s.t.Helper()
	require.Equal(s.t, PhaseDone, m.Phase)
	require.Empty(s.t, s.wrong)
	require.True(s.t, m.Cancelled)
	require.Len(s.t, s.old.Members, len(s.machines))
	for name, b := range s.machines {
		require.True(s.t, runs(b, s.old), name)
		require.Empty(s.t, s.machines[name].Node.CordonedBy)
	}
	require.Zero(s.t, s.count("reset")+s.count("upload")+s.count("recover"))
}
