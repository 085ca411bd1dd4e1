package keeper_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/backup/clustercopy"
	"ichor.maesh.dev/backup/keeper"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// copyFixture is a backup, its directory and its history. A commit's name starts
// with those of its ancestors.
type copyFixture struct {
	*objectstore.Directory
	t                 *testing.T
	host              *host
	kept              *kept
	key               fleettest.Key
	root, spec        string
	fleets            map[string]*schema.Fleet
	succeeded         string
	otherRecipients   string
	writes, failsFrom int
}

func newCopyFixture(t *testing.T) *copyFixture {
	h, data := newHost(t)
	f := &copyFixture{t: t, host: h, kept: h.keep(t, "prod", streaming{data}), key: fleettest.NewKey(), root: t.TempDir(), fleets: map[string]*schema.Fleet{}}
	require.NoError(t, os.Mkdir(filepath.Join(f.root, "prod"), 0o700))
	var err error
	f.Directory, err = objectstore.OpenDirectory(f.root, "prod")
	require.NoError(t, err)
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func (f *copyFixture) Put(ctx context.Context, key string, data []byte, condition objectstore.If) (string, error) {
	if strings.HasPrefix(key, "cluster-files") {
		f.writes++
		if f.failsFrom > 0 && f.writes >= f.failsFrom {
			return "", errors.New("the process has stopped")
		}
	}
	return f.Directory.Put(ctx, key, data, condition)
}

func (f *copyFixture) destination() *backup.Destination {
	return backup.NewDestination(f, "prod", f.kept.want.Owner)
}

func (f *copyFixture) Open(context.Context, *schema.Fleet, *schema.TalosEtcdBackup, backup.Owner) (*keeper.Place, error) {
	return &keeper.Place{Destination: f.destination(), Key: "prod", Close: func() error { return nil }}, nil
}

func (f *copyFixture) Descends(_ context.Context, tip, ancestor string) (bool, error) {
	return strings.HasPrefix(tip, ancestor), nil
}

func (f *copyFixture) LastSuccess() string { return f.succeeded }

func (f *copyFixture) Load(commit string) (*schema.Fleet, time.Time, error) {
	if f.fleets[commit] == nil {
		return nil, time.Time{}, errors.New("unknown commit")
	}
	return f.fleets[commit], time.Time{}, nil
}

// apply runs a new process on a commit.
func (f *copyFixture) apply(commit, content string) clusterstate.Condition {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text), Mode: 0o644} }
	fleet, problems := schema.Load(fstest.MapFS{"secrets.age": file(content), "recipients.txt": file(f.key.Recipient().String() + f.otherRecipients),
		"cluster.yaml": file(fleettest.Cluster("prod", "1f3a9c0d2b4e6f70", "10.0.0.10", 1) + f.spec)}, []string{"."})
	require.Empty(f.t, problems)
	f.fleets[commit] = fleet
	f.kept.want.Fleet, f.kept.want.Commit = fleet, commit
	return f.run()
}

func (f *copyFixture) run() clusterstate.Condition {
	keeper.New(keeper.Options{State: f.kept.state, Opener: f, History: f, Spool: f.host.spool, Limits: f.host.limits, Clock: f.host.clock,
		Log: slog.New(slog.DiscardHandler), Scrubber: scrub.New(), Identities: func() (*sealed.Identities, error) { return f.key.Identities, nil },
	}).Once(f.t.Context(), f.kept.want)
	return readout.Of(f.kept.memory().Ready)
}

func (f *copyFixture) requireCopy(key, commit string, want clustercopy.Freshness) {
	f.t.Helper()
	files, err := f.destination().FilesAt(f.t.Context(), key, f.key.Identities)
	require.NoError(f.t, err)
	require.Equal(f.t, commit, files.Commit)
	evidence, err := f.destination().FilesEvidence(f.t.Context())
	require.NoError(f.t, err)
	got, text := evidence.Compare(files.Version())
	require.Equal(f.t, want, got, text)
}

func TestCopy_OlderCheckoutCannotReplaceIt(t *testing.T) {
	f := newCopyFixture(t)
	f.apply("a", "first")
	f.apply("ab", "second")
	f.succeeded = "a"
	for _, lost := range []string{"nothing", clustercopy.RecordKey, clustercopy.Key} {
		require.NoError(t, os.RemoveAll(filepath.Join(f.root, "prod", lost)))
		before := f.writes
		require.Contains(t, statetest.Text(f.apply("a", "first").Message), "not in this history", lost)
		require.Equal(t, "FilesNotCopied", f.apply("ax", "a later commit of the old checkout").Reason, lost)
		require.Equal(t, before, f.writes)
		require.True(t, f.apply("ab", "second").Status)
	}

	require.True(t, f.apply("abc", "first").Status, "a revert")
	before := f.writes
	f.apply("abcd", "first")
	require.Equal(t, before, f.writes, "a commit of other files costs no write")
	f.requireCopy(clustercopy.Key, "abc", clustercopy.Current)

	f.kept.want.Manages = true
	require.True(t, f.apply("r", "first").Status, "a recovered repository")
	f.kept.want.Manages = false
	require.Equal(t, "FilesNotCopied", f.apply("abcde", "the replaced laptop").Reason)

	f.kept.want.Manages = true
	require.True(t, f.apply("s", "a force push").Status)
	f.requireCopy(clustercopy.Key, "s", clustercopy.Current)
}

func TestCopy_ObserveModeOrdersHistoriesByTime(t *testing.T) {
	f := newCopyFixture(t)
	f.spec = "  mode: observe\n"
	f.kept.want.Committed = fleettest.Approved(2)
	f.apply("a", "first")
	f.kept.want.Committed = fleettest.Approved(1)
	require.Contains(t, statetest.Text(f.apply("x", "other").Message), "apply a new commit")
	f.kept.want.Committed = fleettest.Approved(3)
	require.True(t, f.apply("xy", "other").Status)
	f.requireCopy(clustercopy.Key, "xy", clustercopy.Current)
}

func TestCopy_CrashBetweenWrites(t *testing.T) {
	for done, want := range []clustercopy.Freshness{clustercopy.Unproved, clustercopy.Outdated, clustercopy.Outdated} {
		t.Run(fmt.Sprint(done), func(t *testing.T) {
			f := newCopyFixture(t)
			f.apply("a", "good")
			f.succeeded = "a"
			f.failsFrom = f.writes + done + 1
			f.host.clock.Step(time.Hour)
			require.Equal(t, "FilesNotCopied", f.apply("ab", "bad").Reason)
			f.requireCopy(clustercopy.Key, "a", want)

			f.failsFrom = 0
			require.True(t, f.apply("ab", "bad").Status)
			f.requireCopy(clustercopy.Key, "ab", clustercopy.Current)
			f.requireCopy(clustercopy.SuccessfulKey, "a", clustercopy.Outdated)
		})
	}
}

func TestCopy_OfSuspendedBackupIsNotCurrent(t *testing.T) {
	f := newCopyFixture(t)
	f.apply("a", "first")
	f.kept.want.Backups[0].Spec.Suspend = true
	f.apply("abc", "third")
	f.requireCopy(clustercopy.Key, "a", clustercopy.Outdated)
}

func TestCopy_OfEarlierReleaseGetsItsCommit(t *testing.T) {
	f := newCopyFixture(t)
	f.apply("", "first")
	require.NoError(t, f.Delete(t.Context(), clustercopy.RecordKey))
	f.requireCopy(clustercopy.Key, "", clustercopy.Unproved)
	require.True(t, f.apply("a", "first").Status)
	f.requireCopy(clustercopy.Key, "a", clustercopy.Current)
}

func TestCopy_RemovedRecipientOpensNeither(t *testing.T) {
	for name, succeeded := range map[string][2]string{"stored": {"a", "a"}, "not yet stored": {"", "a"}, "not in the history": {"a", ""}} {
		t.Run(name, func(t *testing.T) {
			f, removed := newCopyFixture(t), fleettest.NewKey()
			f.otherRecipients = "\n" + removed.Recipient().String()
			f.succeeded = succeeded[0]
			f.apply("a", "first")
			f.otherRecipients = ""
			f.succeeded = succeeded[1]
			require.True(t, f.apply("ab", "rekeyed, and not successful").Status)
			for _, key := range []string{clustercopy.Key, clustercopy.SuccessfulKey} {
				_, err := f.destination().FilesAt(t.Context(), key, removed.Identities)
				require.True(t, sealed.LacksIdentity(err), key)
			}
			f.requireCopy(clustercopy.SuccessfulKey, "a", clustercopy.Outdated)
			before := f.writes
			f.apply("ab", "rekeyed, and not successful")
			require.Equal(t, before, f.writes)
		})
	}
}

func TestCopy_DamagedSuccessfulCopy(t *testing.T) {
	f := newCopyFixture(t)
	damage := func() { require.NoError(t, os.Truncate(filepath.Join(f.root, "prod", clustercopy.SuccessfulKey), 100)) }
	f.succeeded = "a"
	f.apply("a", "good")
	f.apply("ab", "bad")
	for _, known := range []string{"a", ""} {
		f.succeeded = known
		damage()
		require.True(t, f.apply("ab", "bad").Status)
		f.requireCopy(clustercopy.SuccessfulKey, "a", clustercopy.Outdated)
	}

	// A recovered repository lacks the commit.
	clear(f.fleets)
	f.kept.want.Manages = true
	damage()
	before := f.kept.memory().LastSuccess
	f.host.clock.Step(time.Hour)
	require.Contains(t, statetest.Text(f.apply("r", "still bad").Message), "apply a commit that succeeds")
	require.True(t, f.kept.memory().LastSuccess.After(before), "snapshots continue")
	f.requireCopy(clustercopy.Key, "r", clustercopy.Current)

	f.succeeded = "rs"
	require.True(t, f.apply("rs", "corrected").Status)
	f.requireCopy(clustercopy.SuccessfulKey, "rs", clustercopy.Current)
}
