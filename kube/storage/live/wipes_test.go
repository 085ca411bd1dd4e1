package live

import (
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/talos"
)

// withVolumes returns a machine with a volume of each fate. All but u-failed are ready.
func withVolumes(t *testing.T) talos.Observation {
	const (
		user   = "apiVersion: v1alpha1\nkind: UserVolumeConfig\n"
		locked = "\nencryption: {provider: luks2, keys: [{slot: 0, tpm: {}, lockToState: true}"
	)
	active, err := configloader.NewFromBytes([]byte(strings.Join([]string{
		user + "name: plain",
		user + "name: failed",
		user + "name: dir\nvolumeType: directory",
		user + "name: locked" + locked + "]}",
		user + "name: spare" + locked + ", {slot: 1, nodeID: {}}]}",
		"apiVersion: v1alpha1\nkind: RawVolumeConfig\nname: osd" + locked + "]}",
	}, "\n---\n")))
	require.NoError(t, err)
	o := talos.Observation{Mode: talos.ModeConfigured, Hostname: "a", Active: active, Volumes: talos.DeclaredVolumes(active)}
	for n := range o.Volumes {
		o.Volumes[n].Ready = true
		o.Volumes[n].Mounted = o.Volumes[n].ID != "u-failed" && o.Volumes[n].ID != "r-osd"
	}
	return o
}

func TestWipe_KeepsOnlyWhatWasSeenSafe(t *testing.T) {
	o := withVolumes(t)
	for file, want := range map[string]struct{ restore, removal fact.Fact }{
		"/var/mnt/plain/a":             {fact.No, fact.No},
		"/var/mnt/failed/a":            {fact.Unknown, fact.Unknown},
		"/var/mnt/dir/a":               {fact.Yes, fact.Yes},
		"/var/mnt/locked/a":            {fact.No, fact.Yes},
		"/var/mnt/spare/a":             {fact.No, fact.No},
		"/dev/disk/by-partlabel/r-osd": {fact.No, fact.Unknown},
	} {
		require.Equal(t, want.restore, EtcdWipe("a", o).Erases(file), file)
		require.Equal(t, want.removal, RemovalWipe("a", o).Erases(file), file)
	}
}

func TestWipe_LastReplicas(t *testing.T) {
	lossAt := func(dir string) storage.Loss {
		replica := storage.Replica{Location: storage.Location{Node: "a", Path: dir}, Volume: "db", Healthy: true}
		inv := storage.Inventory{Source: "the cluster", Nodes: []string{"a"}, Replicas: []storage.Replica{replica}}
		return storage.Destroyed(inv, []storage.Wipe{RemovalWipe("a", withVolumes(t))})
	}
	require.False(t, lossAt("/var/mnt/plain").NeedsAcceptance())
	require.Regexp(t, "the last replica .* db", lossAt("/var/mnt/locked").Final)
	require.Regexp(t, "replicas of db .*not seen mounted.*/var/mnt/failed", lossAt("/var/mnt/failed").Unknown)
}

func TestFatesInRemoval(t *testing.T) {
	o := withVolumes(t)
	want := VolumeFates{Kept: []string{"u-plain", "u-spare"}, Directories: []string{"u-dir"}, Locked: []string{"u-locked", "r-osd"}, Unready: []string{"u-failed"}}
	require.Equal(t, want, FatesInRemoval(o.Active, o.Volumes))
	require.Empty(t, FatesInRemoval(o.Active, nil).Kept, "the machine was not read")
}
