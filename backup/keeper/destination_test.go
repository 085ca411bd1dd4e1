package keeper_test

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/s3gateway"
	"ichor.maesh.dev/test/support/statetest"
)

// daily returns a backup that has its first snapshot, and whose schedule is not due during a test.
func (h *host) daily(t *testing.T, data []byte) *kept {
	k := h.keep(t, "prod", streaming{data})
	k.want.Backups[0].Spec.Schedule = "0 0 * * *"
	k.keeper.Once(t.Context(), k.want)
	require.Len(t, k.memory().Snapshots, 1)
	h.clock.Step(2 * time.Minute)
	return k
}

func (h *host) objects(t *testing.T, prefix string) *objectstore.Bucket {
	bucket, err := objectstore.OpenBucket(t.Context(), objectstore.S3Config{Endpoint: h.server.Endpoint, Region: s3gateway.Region, Bucket: "backups", Prefix: prefix,
		Credentials: &objectstore.S3Credentials{AccessKeyID: access, SecretAccessKey: secret}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = bucket.Close() })
	return bucket
}

func (h *host) copyObjects(t *testing.T, from, to string) {
	source, target := h.objects(t, from), h.objects(t, to)
	require.NoError(t, source.List(t.Context(), "", "", func(o objectstore.ObjectInfo) error {
		object, err := source.Get(t.Context(), o.Key, "")
		if err == nil {
			_, err = target.Put(t.Context(), o.Key, object.Data, objectstore.If{})
		}
		return err
	}))
}

func (h *host) empty(t *testing.T, prefix string) {
	bucket := h.objects(t, prefix)
	require.NoError(t, bucket.List(t.Context(), "", "", func(o objectstore.ObjectInfo) error { return bucket.Delete(t.Context(), o.Key) }))
}

// moveTo changes the prefix, as a commit would.
func (k *kept) moveTo(prefix string) {
	document, s3 := *k.want.Backups[0], *k.want.Backups[0].Spec.Destination.S3
	s3.Prefix = prefix
	document.Spec.Destination.S3 = &s3
	k.want.Backups[0] = &document
}

// watching is a control plane that calls a function before it streams its snapshot.
type watching struct {
	streaming
	before func()
}

func (w watching) EtcdSnapshot(context.Context) (io.ReadCloser, error) {
	w.before()
	return io.NopCloser(bytes.NewReader(w.data)), nil
}

func TestDestination_NewOneGetsASnapshotAtOnce(t *testing.T) {
	h, data := newHost(t)
	k := h.daily(t, data)
	var meanwhile clusterstate.BackupState
	k.want.Nodes[0] = watching{streaming{data}, func() { meanwhile = k.memory() }}
	k.moveTo("new")
	k.keeper.Once(t.Context(), k.want)

	require.Equal(t, "NoSnapshot", readout.Of(meanwhile.Ready).Reason)
	require.True(t, meanwhile.LastSuccess.IsZero())
	m := k.memory()
	require.Equal(t, "Succeeded", readout.Of(m.Ready).Reason)
	require.Equal(t, h.clock.Now(), m.LastSuccess)
	require.Len(t, m.Snapshots, 1)
}

func TestDestination_EmptiedOneGetsASnapshotAndCountsOnlyThat(t *testing.T) {
	h, data := newHost(t)
	k := h.daily(t, data)
	h.empty(t, "prod")
	k.keeper.Once(t.Context(), k.want)
	m := k.memory()
	require.Len(t, m.Available(), 1)
	require.Equal(t, h.clock.Now(), m.LastSuccess)
	require.Equal(t, "SnapshotsMissing", readout.Of(m.Ready).Reason)

	// A destination that keeps nothing gets a snapshot only every five minutes.
	h.clock.Step(2 * time.Minute)
	h.empty(t, "prod")
	k.keeper.Once(t.Context(), k.want)
	require.Equal(t, "NoSnapshot", readout.Of(k.memory().Ready).Reason)
	h.clock.Step(3 * time.Minute)
	k.keeper.Once(t.Context(), k.want)
	require.Equal(t, h.clock.Now(), k.memory().LastSuccess)
}

func TestDestination_MovedOneContinues(t *testing.T) {
	h, data := newHost(t)
	k := h.daily(t, data)
	first := k.memory().Snapshots[0].Name
	h.copyObjects(t, "prod", "moved")
	k.moveTo("moved")
	k.keeper.Once(t.Context(), k.want)
	m := k.memory()
	require.Equal(t, "Succeeded", readout.Of(m.Ready).Reason, statetest.Message(m.Ready))
	require.Equal(t, first, m.Available()[0].Name)

	h.clock.Step(24 * time.Hour)
	k.keeper.Once(t.Context(), k.want)
	m = k.memory()
	require.Len(t, m.Available(), 2)

	// The index of the earlier prefix is an older one, and is noticed like any other.
	h.clock.Step(2 * time.Minute)
	h.copyObjects(t, "prod", "moved")
	k.keeper.Once(t.Context(), k.want)
	require.Equal(t, "SnapshotsMissing", readout.Of(k.memory().Ready).Reason)
}

func TestKeeper_RetakesAnInterruptedSnapshot(t *testing.T) {
	h, data := newHost(t)
	k := h.daily(t, data)
	require.NoError(t, k.state.Swap(t.Context(), func(s *clusterstate.State) error {
		m := s.Backups["hourly"]
		m.LastAttempt = h.clock.Now()
		m.Request = &clusterstate.BackupRequest{Digest: "d1", Started: h.clock.Now()}
		m.Attempt = &clusterstate.BackupAttempt{At: h.clock.Now(), Request: "d1"}
		return nil
	}))
	k.keeper.Once(t.Context(), k.want)
	m := k.memory()
	require.True(t, m.Request.Stored, display.Text(m.Request.Outcome))
	require.Zero(t, m.Failures)
	require.Len(t, m.Snapshots, 2)
}

func TestKeeper_FailsASnapshotThatIsInterruptedTwice(t *testing.T) {
	h, data := newHost(t)
	k := h.daily(t, data)
	var second clusterstate.BackupAttempt
	k.want.Nodes[0] = watching{streaming{data}, func() { second = *k.memory().Attempt }}
	leave := func(a clusterstate.BackupAttempt) {
		require.NoError(t, k.state.Swap(t.Context(), func(s *clusterstate.State) error {
			s.Backups["hourly"].Attempt = &a
			return nil
		}))
		k.keeper.Once(t.Context(), k.want)
	}
	leave(clusterstate.BackupAttempt{At: h.clock.Now()})
	require.Empty(t, display.Text(k.memory().LastError))
	leave(second)
	require.Contains(t, display.Text(k.memory().LastError), "stopped twice")
}

func TestDestination_UnusableNewOneShowsNoOldSnapshots(t *testing.T) {
	h, data := newHost(t)
	k := h.daily(t, data)
	h.typo = "wrong"
	k.moveTo("prod")
	k.want.Backups[0].Spec.Schedule = "0 1 * * *"
	k.keeper.Once(t.Context(), k.want)
	require.False(t, readout.Of(k.memory().Ready).Status)
	require.Len(t, new(k.memory()).Available(), 1, "the same destination only cannot be read")

	k.moveTo("new")
	k.keeper.Once(t.Context(), k.want)
	require.Empty(t, new(k.memory()).Available())

	h.typo = ""
	h.empty(t, "prod")
	k.moveTo("prod")
	k.keeper.Once(t.Context(), k.want)
	require.Equal(t, "SnapshotsMissing", readout.Of(k.memory().Ready).Reason, "the old destination is remembered")
}
