package reconcile

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/gittest"
)

// signedBench is a bench whose repository is a real one, of signed commits.
type signedBench struct {
	*bench
	branch *decidetest.SignedBranch
}

func newSignedBench(t *testing.T, clusters ...string) *signedBench {
	b := &signedBench{bench: newBench(t, clusters...), branch: decidetest.NewSignedBranch(t, `namespaces="git,ichor-*"`)}
	return b
}

// commit makes a commit of the files as they are, on top of main, and leaves main where it is.
func (b *signedBench) commit(parents ...string) string {
	b.t.Helper()
	if tip := b.branch.Repo.Tip("main"); len(parents) == 0 && tip != "" {
		parents = []string{tip}
	}
	files := gittest.Files{}
	for name, file := range b.files {
		files[name] = string(file.Data)
	}
	return b.branch.Repo.Write(gittest.Commit{Branch: "work", Parents: parents, Root: len(parents) == 0, Files: files})
}

func (b *signedBench) signed(commit string) string {
	return b.branch.Push(b.branch.SignedBy(b.branch.Alice, commit))
}

// start runs an agent that has never seen the repository.
func (b *signedBench) start() {
	b.t.Helper()
	source, err := gitsource.Open(gitsource.Config{URL: b.branch.Repo.URL(), Branch: "main", Cache: b.t.TempDir()}, clock.RealClock{})
	require.NoError(b.t, err)
	b.t.Cleanup(func() { source.Close() })
	b.run(func(config *Config) {
		config.Source, config.CommitSigners = source, b.branch.Who
		config.Signers = func() (*operation.AllowedSigners, error) { return b.branch.Signers.SSH, nil }
	})
}

// known makes the state of a cluster whose past is settled, so that operations are looked at.
func (b *signedBench) known(name string, bundle *secretbundle.Bundle) {
	b.t.Helper()
	sealer := fleettest.Sealer(bundle)
	handle, err := statefile.OpenCluster(b.store, statefile.Options{Name: name, Sealer: sealer, WriterID: "before"})
	require.NoError(b.t, err)
	require.NoError(b.t, handle.Create(context.Background(), &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Origin: clusterstate.OriginNew,
		Cluster: clusterstate.ClusterIdentity{Name: name, ID: schema.ClusterID(bundle.ClusterID()), BundleFingerprint: bundle.Fingerprint(), CAs: bundle.CAs()}}))
}

func (b *signedBench) bundle(name string) *secretbundle.Bundle {
	b.t.Helper()
	fleet, _ := schema.Load(b.files, []string{"."})
	bundle, err := OpenBundle(fleet, fleet.Cluster(name), b.key.Identities)
	require.NoError(b.t, err)
	return bundle
}

func TestAnAgentActsUponSignedCommitsAlone(t *testing.T) {
	b := newSignedBench(t, "prod")
	b.known("prod", b.bundle("prod"))
	first := b.signed(b.commit())
	b.start()
	b.until("prod", applied(first))
	require.Equal(t, first, b.cluster("prod").State.Revision.Verified)
	require.Contains(t, b.log.String(), "allowed commit signer")

	// Somebody who can push and may not sign: another bundle, a further machine, a further cluster; and an operation that alice signed.
	created := time.Now().UTC().Truncate(time.Second)
	text := decidetest.OperationText("20261129-backup", schema.ClusterID(b.bundle("prod").ClusterID()), created, time.Hour,
		"  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: hourly\n")
	wholesome := string(b.files["clusters/prod/secrets.age"].Data)
	b.write("operations/20261129-backup.yaml", text)
	b.write("operations/20261129-backup.yaml.sig", string(b.branch.Alice.Sign(text, operation.Namespace("prod"))))
	b.write("clusters/prod/secrets.age", b.key.EncryptBundle(fleettest.Bundle()))
	b.machine("prod", 0, "prod-w1", "worker", true)
	b.addCluster("evil", 7)
	second := b.branch.Push(b.commit())
	b.agent.Poke()
	prod := b.until("prod", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Refused != nil })
	require.Equal(t, first, prod.State.Revision.Applied)
	require.Equal(t, second, prod.State.Revision.Refused.Commit)
	require.Contains(t, display.Text(prod.State.Revision.Refused.Findings[0]), "commit "+second[:12]+" by Ada <ada@example.com> (A change) and later commits are not applied")
	require.NotContains(t, prod.State.Machines, "prod-w1")
	require.Empty(t, b.cluster("evil").Name, "no cluster is worked for because an unsigned commit says so")
	require.Contains(t, strings.Join(b.agent.Report().Problems(), "\n"), "it is not signed")
	// The operation's own signature is its authority.
	prod = b.until("prod", func(c ClusterReport) bool {
		return c.State != nil && decidetest.OperationNamed(c.State, "20261129-backup") != nil
	})
	require.False(t, decidetest.OperationNamed(prod.State, "20261129-backup").AcceptedAt.IsZero(), "%+v", decidetest.OperationNamed(prod.State, "20261129-backup"))

	// An agent that starts anew, with nothing in its cache, goes on with what the state says, and doesn't open that bundle.
	b.start()
	again := b.until("prod", func(c ClusterReport) bool { return !c.Blocked && c.Passes.Count > 1 })
	require.Equal(t, first, again.State.Revision.Applied)
	require.NotNil(t, again.State.Revision.Refused)

	// Signed on top of it: still not. A signed merge on the last good commit, which puts right what was wrong: that one.
	delete(b.files, "clusters/evil/cluster.yaml")
	third := b.signed(b.commit())
	b.agent.Poke()
	b.until("prod", func(c ClusterReport) bool { return c.State != nil && c.State.Revision.Observed == third })
	require.Equal(t, first, b.cluster("prod").State.Revision.Applied)
	b.write("clusters/prod/secrets.age", wholesome)
	for name := range b.files {
		if strings.HasPrefix(name, "clusters/evil/") {
			delete(b.files, name)
		}
	}
	fourth := b.signed(b.commit(first, third))
	b.agent.Poke()
	last := b.until("prod", applied(fourth))
	require.Contains(t, last.State.Machines, "prod-w1")
	require.Nil(t, last.State.Revision.Refused)
	require.Equal(t, fourth, last.State.Revision.Verified)
}

func TestAFirstStartOnAnUnsignedCommitDoesNothingAndSaysSo(t *testing.T) {
	b := newSignedBench(t, "prod")
	b.branch.Push(b.commit())
	b.start()
	require.Eventually(t, func() bool { return strings.Contains(b.agent.Report().Git, "it is not signed") }, ample, 5*time.Millisecond)
	require.Empty(t, b.agent.Report().Clusters)
	require.Zero(t, b.store.writes())
	require.Contains(t, b.log.String(), "the newest revision is not applied")

	// Nor where an earlier one is signed: nobody knows that the cluster was ever on it.
	b.machine("prod", 0, "prod-w1", "worker", true)
	earlier := b.branch.SignedBy(b.branch.Alice, b.commit())
	b.machine("prod", 0, "prod-w2", "worker", true)
	b.branch.Push(b.commit(earlier))
	c := b.until("prod", reason("RevisionRefused"))
	require.Contains(t, c.Ready.Message, "it is not signed")
	require.NoError(t, b.store.List(context.Background(), "prod/", "", func(object objectstore.ObjectInfo) error {
		t.Errorf("%s was written", object.Key)
		return nil
	}))

	last := b.signed(b.commit())
	b.until("prod", applied(last))
}

func TestASignerThatIsAddedLaterMakesACommitGoodWithoutAnother(t *testing.T) {
	b := newSignedBench(t, "prod")
	first := b.signed(b.commit())
	bob := decidetest.NewSigner(t)
	both := decidetest.SignersOf(t, b.branch.Alice.Line("alice@example.com", ""), bob.Line("bob@example.com", ""))
	allowed := b.branch.Signers.SSH
	source, err := gitsource.Open(gitsource.Config{URL: b.branch.Repo.URL(), Branch: "main", Cache: t.TempDir()}, clock.RealClock{})
	require.NoError(t, err)
	t.Cleanup(func() { source.Close() })
	b.run(func(config *Config) {
		config.Source = source
		config.CommitSigners = func() (operation.CommitSigners, error) {
			b.mu.Lock()
			defer b.mu.Unlock()
			return operation.CommitSigners{SSH: allowed}, nil
		}
	})
	b.until("prod", applied(first))
	b.machine("prod", 0, "prod-w1", "worker", true)
	second := b.branch.Push(b.branch.SignedBy(bob, b.commit()))
	b.until("prod", func(c ClusterReport) bool {
		return c.State != nil && c.State.Revision.Refused != nil && strings.Contains(display.Text(c.State.Revision.Refused.Findings[0]), "which is not in the allowed signers")
	})
	b.mu.Lock()
	allowed = both
	b.mu.Unlock()
	b.until("prod", applied(second))
}

// twoClusters runs agents over prod and staging on a fake clock, with a real lease.
type twoClusters struct {
	*bench
	first string
}

func withTwoClusters(t *testing.T, test func(*twoClusters)) {
	_, err := validator()
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, "prod", "staging")
		test(&twoClusters{b, b.source.Tip()})
	})
}

// bubbleClocks follows the fake clock.
type bubbleClocks struct{ start time.Time }

func (c bubbleClocks) Now() statefile.Instant {
	return statefile.Instant{Monotonic: time.Since(c.start), Boot: time.Since(c.start), Wall: time.Now()}
}

// start runs an agent until it is idle, and returns a function that stops it.
func (f *twoClusters) start() (stop func()) {
	config := f.config()
	config.Timing, config.PollInterval, config.Clocks = core.DefaultTiming(), time.Hour, bubbleClocks{time.Now()}
	config.Timing.Busy = config.Timing.Steady
	lease, err := statefile.NewLease(f.store, statefile.LeaseOptions{Holder: objectstore.NewNonce(), Clocks: config.Clocks})
	require.NoError(f.t, err)
	config.Leases = []ShardLease{lease}
	f.agent, stop = start(config)
	f.t.Cleanup(stop)
	f.wait(2 * time.Minute)
	return stop
}

func (f *twoClusters) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// push commits the files, and returns once the agent has handled the commit, before any regular pass.
func (f *twoClusters) push() string {
	commit := f.source.Push(f.files)
	f.agent.Poke()
	synctest.Wait()
	return commit
}

func (f *twoClusters) changeProd() string {
	f.write(prodFile, f.read(prodFile)+"# changed\n")
	return f.push()
}

// stored returns the commit in a cluster's state, and the state's generation.
func (f *twoClusters) stored(cluster string) (string, uint64) {
	handle, err := statefile.OpenCluster(f.store, statefile.Options{Name: cluster})
	require.NoError(f.t, err)
	state, err := handle.Load(f.t.Context())
	require.NoError(f.t, err)
	_, generation := handle.Known()
	return state.Revision.Applied, generation
}

func (f *twoClusters) requireStored(cluster, commit string) {
	f.t.Helper()
	stored, _ := f.stored(cluster)
	require.Equal(f.t, commit, stored, cluster)
}

// requireShown checks the commit in `ichor status` and in the agent's own report.
func (f *twoClusters) requireShown(cluster, commit string) {
	f.t.Helper()
	current, err := status.StatusReader{Store: f.store, Sealer: func(string) (*statefile.Sealer, error) { return nil, nil }}.Read(f.t.Context(), []string{cluster})
	require.NoError(f.t, err)
	for _, r := range []status.RevisionStatus{current.Clusters[0].Revision, f.cluster(cluster).Status(time.Now()).Revision} {
		require.Equal(f.t, []string{commit, commit}, []string{r.Applied, r.Observed}, cluster)
	}
}

func TestCommit_TouchesOnlyItsCluster(t *testing.T) {
	withTwoClusters(t, func(f *twoClusters) {
		f.start()
		_, generation := f.stored("staging")
		for range 3 {
			passes := f.cluster("staging").Passes.Count
			commit := f.changeProd()
			f.requireStored("prod", commit)
			require.Equal(f.t, passes, f.cluster("staging").Passes.Count, "staging is not observed for the commit")

			f.wait(time.Minute)
			f.requireShown("prod", commit)
			f.requireShown("staging", commit)
		}
		stored, now := f.stored("staging")
		require.Equal(f.t, f.first, stored)
		require.Equal(f.t, generation, now)

		f.wait(maxUnstored)
		f.requireStored("staging", f.source.Tip())
	})
}

func TestCommit_RefusalStoresTheLastGoodCommit(t *testing.T) {
	withTwoClusters(t, func(f *twoClusters) {
		f.start()
		good := f.changeProd()
		f.wait(time.Minute)
		f.write("broken.yaml", "apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosMashine\n")
		refused := f.push()
		f.requireStored("staging", good)
		require.Equal(f.t, refused, f.cluster("staging").State.Revision.Refused.Commit)

		delete(f.files, "broken.yaml")
		f.requireStored("staging", f.push())
	})
}

func TestCommit_IsStoredWhenTheAgentStops(t *testing.T) {
	withTwoClusters(t, func(f *twoClusters) {
		stop := f.start()
		commit := f.changeProd()
		f.wait(time.Minute)
		f.requireStored("staging", f.first)
		stop()
		f.requireStored("staging", commit)
	})
}

func TestCommit_SurvivesACrash(t *testing.T) {
	withTwoClusters(t, func(f *twoClusters) {
		stop := f.start()
		f.changeProd()
		commit := f.changeProd()
		f.wait(time.Minute)
		f.store.fail(objectstore.ErrUnavailable)
		stop()
		f.store.fail(nil)
		f.requireStored("staging", f.first)
		f.requireShown("staging", commit)

		f.start()
		f.requireShown("staging", commit)
	})
}

// A standby or sharded agent never records a last good revision.
func TestAgent_TakesOverWhileBundleIsRefused(t *testing.T) {
	withTwoClusters(t, func(f *twoClusters) {
		f.start()()
		require.NoError(f.t, f.source.MarkGood(""))
		f.write("clusters/prod/secrets.age", f.key.Encrypt("not a bundle"))
		f.source.Push(f.files)
		refused := f.source.Push(f.files)

		f.start()
		prod := f.cluster("prod")
		require.False(f.t, prod.Blocked, prod.Ready.Message)
		require.Equal(f.t, f.first, prod.State.Revision.Applied)
		require.Equal(f.t, refused, prod.State.Revision.Refused.Commit)
	})
}

// An agent that takes over after a crash must not verify the commit again: its key may have expired.
func TestCommit_IsStoredAtOnceIfSigned(t *testing.T) {
	b := newSignedBench(t, "prod")
	first := b.signed(b.commit())
	b.start()
	b.until("prod", applied(first))
	b.write("README.md", "unrelated")
	second := b.signed(b.commit())
	b.until("prod", applied(second))
	fleet := twoClusters{bench: b.bench}
	fleet.requireStored("prod", second)
}
