package soak

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

var recordExclusion = flag.String("soak.record-exclusion", "", "write the fixture of a restore that excludes machines to this file")

func TestRecordExclusionFixture(t *testing.T) {
	if *recordExclusion == "" {
		t.Skip("runs in the tree of a release, with -soak.record-exclusion")
	}
	keys := *sharedKeys(t)
	var f releaseFixture
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.generateKeys(t, &keys)
		f.recordExclusion(t, &keys)
	})
	data, err := json.Marshal(f)
	require.NoError(t, err)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(*recordExclusion, encoder.EncodeAll(data, nil), 0o644))
}

// recordExclusion restores a cluster without cp-2 and cp-3, and saves it after the first call of each kind.
func (f *releaseFixture) recordExclusion(t *testing.T, keys *Keys) {
	r, c := newFixtureRun(t, keys, "released")
	s := &scenario{run: r, t: t, cluster: &wantedCluster{c: c, endpoint: "10.0.1.10", count: 3, reboots: "automatic", backups: true,
		machines: map[string]*wantedMachine{}}}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		r.want(s.cluster, name, schema.RoleControlPlane, true)
	}
	r.want(s.cluster, "w-1", schema.RoleWorker, true)
	r.fleet.clusters = []*wantedCluster{s.cluster}
	r.push("create the cluster")
	r.w.hand = func(ctx context.Context, session *session, call taken, send func(context.Context) error) error {
		err := send(ctx)
		r.locked(func() {
			if restoreOf(r.w.stateOf(c.Name)) == nil {
				return
			}
			for _, p := range f.Checkpoints {
				p.Remaining = append(p.Remaining, describeCall(session.Machine, call))
			}
			name := "restore/after-" + call.Action
			if !slices.ContainsFunc(f.Checkpoints, func(p *checkpoint) bool { return p.Name == name }) {
				f.Checkpoints = append(f.Checkpoints, saveCheckpoint(t, r.w, name, "op-1", nil))
			}
		})
		return err
	}
	defer startFixtureRun(t, r)()
	s.awaitReady()
	s.awaitFirstSnapshot()
	s.die("cp-2")
	s.die("cp-3")
	time.Sleep(5 * time.Minute)
	require.True(t, r.restore(s.cluster, 0, ""))
	s.awaitOperation("op-1", clusterstate.OperationCompleted)
	for _, p := range f.Checkpoints {
		t.Log(p.Name, p.Remaining)
	}
}
