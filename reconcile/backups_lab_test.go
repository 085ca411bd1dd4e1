//go:build !unit

package reconcile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/talossim"
)

const (
	backupAccess = "backup-access-key"
	backupSecret = "canary-of-the-backup-secret"
)

// withBackups gives the cluster a bucket and the backup "hourly". spec has further fields.
func (l *lab) withBackups(t testing.TB, spec string) *vault {
	v, endpoint := &vault{spool: filepath.Join(t.TempDir(), "spool")}, "https://s3.example.com"
	if l.model != nil {
		store := &countedStore{Store: storetest.NewMemory()}
		v.objects = fleettest.Bucket{Store: locatedStore{store, "s3://s3.example.com/backups/prod"}, Metadata: &sync.Map{}}
		v.outage = func() func() {
			store.fail(objectstore.ErrUnavailable)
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

// locatedStore reports the location of the bucket that it stands for.
type locatedStore struct {
	objectstore.Store
	location string
}

func (s locatedStore) Location() string { return s.location }

func (v *vault) startServer(t testing.TB) (endpoint string) {
	server, err := s3gateway.StartChild(t.Context(), s3gateway.Options{Dir: t.TempDir(), Access: backupAccess, Secret: backupSecret, Buckets: []string{"backups"}})
	require.NoError(t, err)
	t.Cleanup(func() { server.Stop() })
	v.objects, err = objectstore.OpenBucket(t.Context(), objectstore.S3Config{Endpoint: server.Endpoint, Region: s3gateway.Region, Bucket: "backups", Prefix: "prod",
		Credentials: &objectstore.S3Credentials{AccessKeyID: backupAccess, SecretAccessKey: backupSecret}, Timeout: time.Minute})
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

// destination opens the backups independently of the agents.
func (l *lab) destination() *backup.Destination {
	return backup.NewDestination(l.vault.objects, "prod", fleettest.Owner(l.fleet.bundle))
}

// inHalfADay is a schedule that is due at once, as any new one is, and not again during a test.
func inHalfADay() string { return fmt.Sprintf("30 %d * * *", (time.Now().UTC().Hour()+12)%24) }

// leave puts an object into the bucket that is no snapshot of this cluster's.
func (v *vault) leave(t testing.TB, name string) {
	t.Helper()
	_, err := v.objects.Put(t.Context(), name, []byte("something"), objectstore.IfAbsent())
	require.NoError(t, err)
}

func backupIn(r Report, name string) *clusterstate.BackupState {
	for _, c := range r.Clusters {
		if c.State != nil && c.State.Backups[name] != nil {
			return c.State.Backups[name]
		}
	}
	return &clusterstate.BackupState{}
}

func TestASnapshotIsTakenStoredAndDrilledWithoutBeingAskedFor(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 0)
	v := l.withBackups(t, fmt.Sprintf("  schedule: %q\n  drill: {schedule: %[1]q}\n", inHalfADay()))
	report := l.run(l.config("agent-1"), func(r Report) bool { return allReady(r) && backupIn(r, "hourly").Drill != nil })
	b := backupIn(report, "hourly")
	require.True(t, readout.Of(b.Ready).Status, "%+v %v", b, report.Problems())
	require.Equal(t, "Succeeded", readout.Of(b.Ready).Reason)
	require.True(t, b.Drill.Passed, display.Text(b.Drill.Problem))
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
	size, err := fleettest.ReadSnapshot(t.Context(), d, stored.Name, stored.SHA256)
	require.NoError(t, err)
	require.Equal(t, []int64{stored.Size, stored.Revision}, []int64{size, b.Drill.Revision})

	result := status.StatusOf(report.Clusters[0].State, nil)
	require.Len(t, result.Backups, 1)
	require.Equal(t, []status.SnapshotStatus{{Name: stored.Name, Time: status.OptionalTime(stored.Time), Size: size, Revision: stored.Revision, Drill: "passed"}}, result.Backups[0].Snapshots)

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
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Origin == clusterstate.OriginLost &&
				strings.Contains(strings.Join(r.Problems(), "\n"), "--recover-cluster")
		})
		require.Contains(t, strings.Join(report.Problems(), "\n"), "restore a snapshot with 'ichor restore --recover-cluster --cluster prod'")
		require.Empty(t, l.accepted("Bootstrap"))
	})
}

// TestLong_EveryTroubleOfABackupNamesItsPartAndPasses makes trouble in one part after the other: the status names the part, the cause and what to
// do, nothing half done is left, and the next attempt succeeds once the trouble is over.
func TestLong_EveryTroubleOfABackupNamesItsPartAndPasses(t *testing.T) {
	t.Parallel()
	onBoth(t, 1, 0, func(t *testing.T, l *lab) {
		k := newKeeping(t, l)
		node := k.lab.farm[0]
		once := func(names ...string) clusterstate.BackupState {
			k.process().Once(t.Context(), k.want(names...))
			return k.memory()
		}
		require.Equal(t, "Succeeded", readout.Of(once("cp-1").Ready).Reason)

		on := func(call string, err error) func() func() {
			return func() func() {
				k.fault = func(at string) error {
					if at == call {
						return err
					}
					return nil
				}
				return func() { k.fault = nil }
			}
		}
		inject := func(f talossim.Fault) func() func() { return func() func() { return node.Inject(f) } }
		for _, c := range []struct {
			name    string
			trouble func() (over func())
			reason  string
			says    []string
		}{
			{"a stream that ends early and looks whole", inject(talossim.Fault{Method: "EtcdSnapshot", Kind: talossim.EndEarly}), "Failed",
				[]string{"member: ", "cp-1: the stream is truncated"}},
			{"a connection that is cut", inject(talossim.Fault{Method: "EtcdSnapshot", Kind: talossim.CutBefore}), "Failed", []string{"member: ", "its stream was interrupted"}},
			{"an etcd that says why not", inject(talossim.Fault{Method: "EtcdSnapshot", Kind: talossim.Fail, Code: codes.Unavailable, Text: "etcdserver: no leader"}), "Failed",
				[]string{"member: ", "no leader"}},
			{"a member that gives no status", inject(talossim.Fault{Method: "EtcdStatus", Kind: talossim.Fail, Code: codes.Unavailable, Text: "no route to etcd"}), "Failed",
				[]string{"member: ", "cannot read the etcd status of cp-1", "no route to etcd"}},
			{"a store that answers 503", on("upload snapshot", fmt.Errorf("uploading: %w: it answered 503 SlowDown", objectstore.ErrUnavailable)), "Failed",
				[]string{"store: ", "503", "the store is unreachable"}},
			{"a store that can't be listed", on("list", fmt.Errorf("listing: %w (it answered 403 AccessDenied)", objectstore.ErrPermission)), "DestinationUnusable",
				[]string{"store: ", "403", "read, write and list permissions"}},
			{"an index with a wrong seal", on("get etcd-index.json", &statefile.StateForgedError{Key: "prod/etcd-index.json", Why: "its seal is wrong"}), "IndexForged",
				[]string{"store: ", "check who can write to the bucket"}},
			{"a bucket that is gone", on("list", errors.New("there is no such bucket; make it, or mend the bucket's name")), "DestinationUnusable", []string{"store: ", "there is no such bucket"}},
		} {
			if l.model != nil && c.name == "a connection that is cut" {
				continue // The model delivers a stream in one piece.
			}
			step(t, c.name, func(t *testing.T) {
				k.clock.Step(time.Hour)
				before := k.memory()
				over := c.trouble()
				m := once("cp-1")
				over()
				require.Equal(t, c.reason, readout.Of(m.Ready).Reason, statetest.Message(m.Ready))
				require.False(t, readout.Of(m.Ready).Status)
				for _, text := range c.says {
					require.Contains(t, statetest.Message(m.Ready), text)
				}
				require.Equal(t, before.Failures+1, m.Failures)
				require.Nil(t, m.Attempt)
				require.Equal(t, before.LastSuccess, m.LastSuccess)
				k.clock.Step(5 * time.Minute)
				m = once("cp-1")
				require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))
				require.Equal(t, before.Failures+1, m.Failures)
				require.True(t, m.LastSuccess.After(before.LastSuccess))
			})
		}

		step(t, "a node that loses its power while it streams", func(t *testing.T) {
			if l.model != nil {
				return // The model delivers a stream in one piece.
			}
			fill(t, node.Address(), 16<<20) // more than can be on its way
			k.clock.Step(time.Hour)
			before := k.memory()
			pieces, cut := 0, make(chan struct{})
			k.fault = func(at string) error {
				if at != "stream" {
					return nil
				}
				if pieces++; pieces == 2 {
					require.NoError(t, node.PowerCycle())
					close(cut)
				}
				return nil
			}
			ended := make(chan struct{})
			go func() { // a stream that falls silent is given up after a time, which is turned
				select {
				case <-cut:
				case <-ended:
				}
				for tick := time.NewTicker(100 * time.Millisecond); ; {
					select {
					case <-ended:
						tick.Stop()
						return
					case <-tick.C:
						k.clock.Step(10 * time.Second)
					}
				}
			}()
			m := once("cp-1")
			close(ended)
			k.fault = nil
			<-cut
			require.Equal(t, "Failed", readout.Of(m.Ready).Reason, statetest.Message(m.Ready))
			require.Regexp(t, `member: .*cp-1: (its stream was interrupted|its stream stalled for 2m0s|the stream is truncated)`, statetest.Message(m.Ready))
			require.Equal(t, before.LastSuccess, m.LastSuccess)
			require.Nil(t, m.Attempt)
			left, err := os.ReadDir(k.vault.spool)
			require.NoError(t, err)
			require.Empty(t, left)

			member := k.want("cp-1").Nodes[0]
			l.await(func() bool {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				_, err := member.EtcdStatus(ctx)
				return err == nil
			}, "etcd is back")
			k.clock.Step(5 * time.Minute)
			m = once("cp-1")
			require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))
			require.True(t, m.LastSuccess.After(before.LastSuccess))
		})
		step(t, "a torn stream of one member is made good by the next", func(t *testing.T) {
			k.clock.Step(time.Hour)
			defer node.Inject(talossim.Fault{Method: "EtcdSnapshot", Kind: talossim.EndEarly, Times: 1})()
			m := once("cp-1", "cp-1-again")
			require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))
		})
		step(t, "a lost acknowledgement stores nothing twice", func(t *testing.T) {
			for _, call := range []string{"upload snapshot", "put etcd-index.json"} {
				k.clock.Step(time.Hour)
				before := k.memory()
				lost := false
				k.lost = func(at string) error {
					if at == call && !lost {
						lost = true
						return fmt.Errorf("writing: %w", objectstore.ErrUnacknowledged)
					}
					return nil
				}
				m := once("cp-1")
				k.lost = nil
				require.True(t, lost)
				require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))
				require.Equal(t, before.Failures, m.Failures, "it was there all the same")
			}
		})
		step(t, "a request is acted on once", func(t *testing.T) {
			k.clock.Step(10 * time.Minute)
			before := k.memory()
			k.ask(t, "digest-1")
			m := once("cp-1")
			require.Equal(t, "digest-1", m.Request.Digest)
			require.True(t, strings.HasPrefix(display.Text(m.Request.Outcome), "stored etcd-"), display.Text(m.Request.Outcome))
			require.True(t, m.LastSuccess.After(before.LastSuccess))
			require.Equal(t, m.LastSuccess, once("cp-1").LastSuccess)

			k.clock.Step(10 * time.Minute)
			k.ask(t, "digest-2")
			over := node.Inject(talossim.Fault{Method: "EtcdSnapshot", Kind: talossim.EndEarly})
			m = once("cp-1")
			over()
			require.Contains(t, display.Text(m.Request.Outcome), "failed: member: ")
			require.False(t, m.Request.Done.IsZero())
			k.clock.Step(5 * time.Minute)
			require.True(t, readout.Of(once("cp-1").Ready).Status, "the schedule's own retry")
		})
		step(t, "while a restore's marker stands nothing is taken, and nothing counts as failed", func(t *testing.T) {
			bucket := k.vault.objects
			_, err := bucket.Put(t.Context(), "etcd-restore.marker.json", []byte("{}"), objectstore.IfAbsent())
			require.NoError(t, err)
			k.clock.Step(time.Hour)
			before := k.memory()
			m := once("cp-1")
			require.Equal(t, "RestoreInProgress", readout.Of(m.Ready).Reason)
			require.Equal(t, []any{before.Failures, before.LastSuccess, before.LastAttempt}, []any{m.Failures, m.LastSuccess, m.LastAttempt})
			require.NoError(t, bucket.Delete(t.Context(), "etcd-restore.marker.json"))
			k.clock.Step(time.Minute)
			require.True(t, readout.Of(once("cp-1").Ready).Status)
		})
		step(t, "a snapshot that vanished, one of another cluster, and an index of old are each noticed", func(t *testing.T) {
			bucket := k.vault.objects
			older, err := bucket.Get(t.Context(), "etcd-index.json", "")
			require.NoError(t, err)
			k.clock.Step(time.Hour)
			m := once("cp-1")
			require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))

			newest, err := bucket.Get(t.Context(), "etcd-index.json", "")
			require.NoError(t, err)
			_, err = bucket.Put(t.Context(), "etcd-index.json", older.Data, objectstore.IfMatch(newest.ETag))
			require.NoError(t, err)
			k.clock.Step(time.Minute)
			m = once("cp-1")
			require.Equal(t, "SnapshotsMissing", readout.Of(m.Ready).Reason)
			require.Contains(t, statetest.Message(m.Ready), "replaced by an older version")
			require.Equal(t, k.clock.Now().UTC().Truncate(time.Second), m.LastSuccess, "the lost snapshot is replaced at once")
			for range 2 { // Retention keeps two.
				k.clock.Step(time.Hour)
				m = once("cp-1")
			}
			require.True(t, readout.Of(m.Ready).Status, "%+v", readout.Of(m.Ready))

			_, err = bucket.Put(t.Context(), "etcd-20250101T000000Z.snapshot.age", []byte("something"), objectstore.IfAbsent())
			require.NoError(t, err)
			k.clock.Step(time.Hour)
			m = once("cp-1")
			require.Equal(t, "ForeignSnapshots", readout.Of(m.Ready).Reason)
			require.Equal(t, k.clock.Now().UTC().Truncate(time.Second), m.LastSuccess, "a snapshot is taken all the same")
			require.NoError(t, bucket.Delete(t.Context(), "etcd-20250101T000000Z.snapshot.age"))

			require.NoError(t, bucket.Delete(t.Context(), m.Snapshots[0].Name))
			vanished := m.Snapshots[0].Name
			k.clock.Step(time.Minute)
			m = once("cp-1")
			require.Equal(t, "SnapshotsMissing", readout.Of(m.Ready).Reason)
			require.Contains(t, statetest.Message(m.Ready), vanished)
		})
	})
}

// ask puts a request into the state.
func (k *keeping) ask(t *testing.T, digest string) {
	t.Helper()
	k.processes++
	sealer := fleettest.Sealer(k.lab.fleet.bundle)
	state, err := statefile.OpenCluster(k.lab.store, statefile.Options{Name: "prod", Sealer: sealer, WriterID: fmt.Sprintf("process-%d", k.processes), Clock: k.clock})
	require.NoError(t, err)
	_, err = state.TakeOver(t.Context())
	require.NoError(t, err)
	require.NoError(t, state.Swap(t.Context(), func(s *clusterstate.State) error {
		s.Backups["hourly"].Request = &clusterstate.BackupRequest{Digest: digest, At: k.clock.Now().UTC()}
		return nil
	}))
}
