package soak

import (
	"encoding/json"
	"flag"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

var recordBootEntry = flag.String("soak.record-boot-entry", "", "write the fixture of an upgrade that has fallen back to this file")

func TestRecordBootEntryFixture(t *testing.T) {
	if *recordBootEntry == "" {
		t.Skip("runs in the tree of a release, with -soak.record-boot-entry")
	}
	keys := *sharedKeys(t)
	var f releaseFixture
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(epoch))
		f.generateKeys(t, &keys)
		f.recordFallback(t, &keys)
	})
	data, err := json.Marshal(f)
	require.NoError(t, err)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(*recordBootEntry, encoder.EncodeAll(data, nil), 0o644))
}

// recordFallback saves a cluster after Talos has left a broken image by itself, and again after a commit of a repaired one.
func (f *releaseFixture) recordFallback(t *testing.T, keys *Keys) {
	r, c := newFixtureRun(t, keys, "released")
	s := &scenario{run: r, t: t, cluster: &wantedCluster{c: c, endpoint: "10.0.1.10", count: 1, reboots: "automatic", machines: map[string]*wantedMachine{}}}
	r.want(s.cluster, "cp-1", schema.RoleControlPlane, true)
	r.want(s.cluster, "w-1", schema.RoleWorker, true)
	r.fleet.clusters = []*wantedCluster{s.cluster}
	r.push("create the cluster")
	defer startFixtureRun(t, r)()
	s.awaitReady()
	save := func(name, reason string) {
		s.awaitCluster("^" + reason)
		s.sleep(10 * time.Minute)
		require.Contains(t, s.conditions(), "BootEntryUnknown")
		r.locked(func() {
			p := saveCheckpoint(t, r.w, name, "", nil)
			p.Outcome = &outcome{}
			f.Checkpoints = append(f.Checkpoints, p)
		})
	}
	s.breakImage(":v1.13.7", model.ImageFallsBack)
	s.bump("v1.13.7", "v1.36.2")
	save("fell-back", "RolledBack")
	s.bump("v1.13.8", "v1.36.2")
	save("repaired", "UpgradeRefused")
}
