package keeper_test

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	testclock "k8s.io/utils/clock/testing"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/drill"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/backup/keyspace"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/etcdfile"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/support/tier"
)

func TestMain(m *testing.M) {
	s3gateway.RunIfChild()
	drill.RunIfChild()
	os.Exit(m.Run())
}

const (
	access = "keeper-access-key"
	secret = "keeper-secret-key-0123456789"
)

// kept is a cluster whose backup "hourly" is kept.
type kept struct {
	state  *statefile.Cluster
	keeper *keeper.Keeper
	want   keeper.Want
}

// host is what the clusters of one agent share.
type host struct {
	server *s3gateway.Child
	spool  *backup.Spool
	limits *keeper.Limits
	clock  *testclock.FakeClock
	// drill and drillLimit are the keeper's own where they are not given.
	drill      func(ctx context.Context, plain io.Reader, size int64, spool *backup.Spool) (keyspace.Counts, error)
	drillLimit time.Duration
	// typo is appended to the secret key.
	typo string
}

// newHost makes one, and gives a snapshot that a control plane may stream.
func newHost(t *testing.T) (*host, []byte) {
	t.Helper()
	tier.Integration(t)
	server, err := s3gateway.StartChild(t.Context(), s3gateway.Options{Dir: t.TempDir(), Access: access, Secret: secret, Buckets: []string{"backups"}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	spool, err := backup.OpenSpool(t.TempDir())
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "snapshot")
	_, err = etcdfile.Write(file, etcdfile.Options{Keys: 100, ValueSize: 100})
	require.NoError(t, err)
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	return &host{server: server, spool: spool, limits: keeper.NewLimits(2), clock: testclock.NewFakeClock(time.Date(2026, 11, 29, 10, 0, 0, 0, time.UTC))}, data
}

func (h *host) keep(t *testing.T, name string, node backup.Node) *kept {
	t.Helper()
	owner, err := backup.NewOwner(name+"-id", name+"-secret", name+"-encryption-secret")
	require.NoError(t, err)
	state, err := statefile.OpenCluster(storetest.NewMemory(), statefile.Options{Name: name, Sealer: owner.Sealer, WriterID: "agent", Clock: h.clock})
	require.NoError(t, err)
	require.NoError(t, state.Create(t.Context(), &clusterstate.State{Cluster: clusterstate.ClusterIdentity{Name: name, ID: owner.ClusterID}, Origin: clusterstate.OriginNew}))
	document := &schema.TalosEtcdBackup{Metadata: schema.ObjectMeta{Name: "hourly"}, Spec: schema.BackupSpec{ClusterRef: schema.ClusterRef{Name: name},
		Destination: schema.BackupDestination{S3: &schema.S3Destination{Bucket: "backups", Prefix: name}}}}
	return &kept{state: state, want: keeper.Want{Fleet: fleetOf(name), Backups: []*schema.TalosEtcdBackup{document}, Owner: owner, Nodes: []backup.Node{node}},
		keeper: keeper.New(keeper.Options{State: state, Opener: h, Spool: h.spool, Limits: h.limits, Clock: h.clock, Drill: h.drill, DrillLimit: h.drillLimit,
			Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New()})}
}

// fleetOf returns a new fleet with a cluster that has no recipients.txt.
func fleetOf(name string) *schema.Fleet {
	fleet, _ := schema.Load(fstest.MapFS{
		"secrets.age":  {Data: []byte("bundle"), Mode: 0o644},
		"cluster.yaml": {Data: []byte(fleettest.Cluster(name, "1f3a9c0d2b4e6f70", "10.0.0.10", 1)), Mode: 0o644},
	}, []string{"."})
	return fleet
}

// Open implements keeper.Opener.
func (h *host) Open(ctx context.Context, _ *schema.Fleet, b *schema.TalosEtcdBackup, owner backup.Owner) (*keeper.Place, error) {
	config := objectstore.S3Config{Endpoint: h.server.Endpoint, Region: s3gateway.Region, Bucket: b.Spec.Destination.S3.Bucket, Prefix: b.Spec.Destination.S3.Prefix,
		Credentials: &objectstore.S3Credentials{AccessKeyID: access, SecretAccessKey: secret + h.typo}, Timeout: time.Minute}
	opened, err := backup.OpenDestination(ctx, config, owner)
	if err != nil {
		return nil, err
	}
	return &keeper.Place{Destination: opened.Destination, Key: config.Prefix + h.typo, Close: opened.Close}, nil
}

func (k *kept) memory() clusterstate.BackupState {
	state, _ := k.state.Known()
	if m := state.Backups["hourly"]; m != nil {
		return *m
	}
	return clusterstate.BackupState{}
}

// streaming is a control plane whose etcd streams a snapshot.
type streaming struct{ data []byte }

func (streaming) Name() string { return "cp-1" }

func (streaming) EtcdStatus(context.Context) (backup.EtcdStatus, error) {
	return backup.EtcdStatus{MemberID: 2, Leader: 1}, nil
}

func (s streaming) EtcdSnapshot(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(s.data)), nil
}

// hung is a control plane that begins to stream and then brings nothing more.
type hung struct {
	streaming
	began chan struct{}
}

func (h *hung) EtcdSnapshot(ctx context.Context) (io.ReadCloser, error) {
	close(h.began)
	return io.NopCloser(io.MultiReader(bytes.NewReader(h.data[:1000]), silence{ctx})), nil
}

type silence struct{ ctx context.Context }

func (s silence) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

func TestANodeThatHangsDelaysNoOtherClustersBackup(t *testing.T) {
	h, data := newHost(t)
	node := &hung{streaming{data}, make(chan struct{})}
	hanging, other := h.keep(t, "hanging", node), h.keep(t, "other", streaming{data})
	hanging.keeper.Tend(t.Context(), hanging.want)
	defer hanging.keeper.Close()
	<-node.began
	require.NotNil(t, hanging.memory().Attempt)

	other.keeper.Once(t.Context(), other.want)
	m := other.memory()
	require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))
	require.Equal(t, h.clock.Now(), m.LastSuccess)
	m = hanging.memory()
	require.NotNil(t, m.Attempt, "the other was done while this one hung: no time has passed")
	require.True(t, m.LastSuccess.IsZero())
	require.Empty(t, display.Text(m.LastError))

	// Once the time is up the hanging one is given up.
	require.Eventually(t, func() bool {
		h.clock.Step(time.Second)
		return hanging.memory().LastError != diag.None
	}, time.Minute*5, 10*time.Millisecond)
	require.Contains(t, display.Text(hanging.memory().LastError), "its stream stalled for 2m0s")
}
