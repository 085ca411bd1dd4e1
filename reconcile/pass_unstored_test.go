package reconcile

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
)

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
	lease, err := statefile.NewLease(f.store, statefile.LeaseOptions{Holder: statefile.NewNonce(), Clocks: config.Clocks})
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
	status, err := StatusReader{Store: f.store, Sealer: func(string) (*statefile.Sealer, error) { return nil, nil }}.Read(f.t.Context(), []string{cluster})
	require.NoError(f.t, err)
	for _, r := range []RevisionStatus{status.Clusters[0].Revision, f.cluster(cluster).Status(time.Now()).Revision} {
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
		f.store.fail(statefile.ErrUnavailable)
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
