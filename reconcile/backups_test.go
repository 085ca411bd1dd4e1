package reconcile

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/s3gateway"
	"ichor.maesh.dev/reconcile/internal/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/storetest"
)

const (
	backupAccess = "backup-access-key"
	backupSecret = "canary-of-the-backup-secret"
)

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

// withBackups gives the cluster a bucket and the backup "hourly". spec has further fields.
func (l *lab) withBackups(t testing.TB, spec string) *vault {
	v, endpoint := &vault{spool: filepath.Join(t.TempDir(), "spool")}, "https://s3.example.com"
	if l.model != nil {
		store := &countedStore{Store: storetest.NewMemory()}
		v.objects = fleettest.Bucket{Store: store, Metadata: &sync.Map{}}
		v.outage = func() func() {
			store.fail(statefile.ErrUnavailable)
			return func() { store.fail(nil) }
		}
	} else {
		endpoint = v.startServer(t)
		v.real = &keeper.Places{Scrubber: l.scrubber, StateLocation: l.store.Location(), Identities: l.config("").Identities}
	}
	l.fleet.write("clusters/prod/s3.age", l.fleet.key.Encrypt("accessKeyID: "+backupAccess+"\nsecretAccessKey: "+backupSecret+"\n"))
	l.fleet.write("clusters/prod/backup.yaml", fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosEtcdBackup
metadata: {name: hourly}
spec:
  clusterRef: {name: prod}
  destination: {s3: {endpoint: %q, region: us-east-1, bucket: backups, prefix: prod, credentials: {file: s3.age}}}
`, endpoint)+spec)
	l.amend()
	spool, err := backup.OpenSpool(v.spool)
	require.NoError(t, err)
	v.config, l.vault = &Backups{Spool: spool, Limits: keeper.NewLimits(2), Opener: v}, v
	return v
}

func (v *vault) startServer(t testing.TB) (endpoint string) {
	server, err := s3gateway.StartChild(t.Context(), s3gateway.Options{Dir: t.TempDir(), Access: backupAccess, Secret: backupSecret, Buckets: []string{"backups"}})
	require.NoError(t, err)
	t.Cleanup(func() { server.Stop() })
	v.objects, err = statefile.OpenBucket(t.Context(), statefile.S3Config{Endpoint: server.Endpoint, Region: s3gateway.Region, Bucket: "backups", Prefix: "prod",
		Credentials: &statefile.S3Credentials{AccessKeyID: backupAccess, SecretAccessKey: backupSecret}, Timeout: time.Minute})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, v.objects.Close()) })
	v.outage = func() func() {
		server.Stop()
		return func() {
			server, err = server.Restart(t.Context())
			require.NoError(t, err)
		}
	}
	return server.Endpoint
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

// destination opens the backups independently of the agents.
func (l *lab) destination() *backup.Destination {
	return backup.NewDestination(l.vault.objects, "prod", fleettest.Owner(l.fleet.bundle))
}

// inHalfADay is a schedule that is due at once, as any new one is, and not again during a test.
func inHalfADay() string { return fmt.Sprintf("30 %d * * *", (time.Now().UTC().Hour()+12)%24) }

// leave puts an object into the bucket that is no snapshot of this cluster's.
func (v *vault) leave(t testing.TB, name string) {
	t.Helper()
	_, err := v.objects.Put(t.Context(), name, []byte("something"), statefile.IfAbsent())
	require.NoError(t, err)
}

func backupIn(r Report, name string) *statefile.BackupState {
	for _, c := range r.Clusters {
		if c.State != nil && c.State.Backups[name] != nil {
			return c.State.Backups[name]
		}
	}
	return &statefile.BackupState{}
}

func TestASnapshotIsTakenStoredAndDrilledWithoutBeingAskedFor(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 0)
	v := l.withBackups(t, fmt.Sprintf("  schedule: %q\n  drill: {schedule: %[1]q}\n", inHalfADay()))
	report := l.run(l.config("agent-1"), func(r Report) bool { return allReady(r) && backupIn(r, "hourly").Drill != nil })
	b := backupIn(report, "hourly")
	require.True(t, b.Ready.Status, "%+v %v", b, report.Problems())
	require.Equal(t, "Succeeded", b.Ready.Reason)
	require.True(t, b.Drill.Passed, b.Drill.Problem)
	require.Positive(t, b.Drill.Revision)
	left, err := os.ReadDir(v.spool)
	require.NoError(t, err)
	require.Empty(t, left)
	require.NotContains(t, l.log.String(), backupSecret)

	d := l.destination()
	contents, err := d.Contents(t.Context())
	require.NoError(t, err)
	require.Len(t, contents.Snapshots, 1)
	stored := contents.Snapshots[0]
	require.True(t, stored.Drill.Passed)
	require.Equal(t, "v1.13.6", stored.TalosVersion)
	size, revision, err := d.Verify(t.Context(), stored.Name, stored.SHA256)
	require.NoError(t, err)
	require.Equal(t, []int64{stored.Size, stored.Revision}, []int64{size, revision})

	result := status.StatusOf(report.Clusters[0].State, nil)
	require.Len(t, result.Backups, 1)
	require.Equal(t, []SnapshotStatus{{Name: stored.Name, Time: status.OptionalTime(stored.Time), Size: size, Revision: revision, Drill: "passed"}}, result.Backups[0].Snapshots)

	asked := 0
	for _, entry := range l.farm[0].Journal() {
		if strings.HasSuffix(entry.Method, "/EtcdSnapshot") {
			asked++
			require.Equal(t, []string{"os:etcd:backup"}, entry.Caller.Organization, "the least role that may")
		}
	}
	require.Equal(t, 1, asked)
}

func TestAFreshClusterWithASnapshotInItsBucketIsNotBootstrapped(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 0, func(t *testing.T, l *lab) {
		v := l.withBackups(t, "")
		// An object that another cluster, or nobody, put there is proof enough.
		v.leave(t, "etcd-20250101T000000Z.snapshot.age")
		report := l.run(l.config("agent-1"), func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Origin == statefile.OriginLost &&
				strings.Contains(strings.Join(r.Problems(), "\n"), "--recover-cluster")
		})
		require.Contains(t, strings.Join(report.Problems(), "\n"), "restore a snapshot with 'ichor restore --recover-cluster'")
		require.Empty(t, l.accepted("Bootstrap"))
	})
}
