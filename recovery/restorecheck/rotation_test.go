package restorecheck

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestRotatedSince(t *testing.T) {
	generated := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	rotated := generated.AddDate(0, 6, 0)
	current := clusterstate.Authorities{
		"aggregator": {SHA256: "aggregator", NotBefore: generated},
		"etcd":       {SHA256: "etcd", NotBefore: generated},
		"kubernetes": {SHA256: "k8s", NotBefore: generated.Add(time.Second)},
		"os":         {SHA256: "new", NotBefore: rotated},
	}
	listed := func(at time.Time, talos, kubernetes string) *backup.Snapshot {
		return &backup.Snapshot{Name: "listed", Time: at, CAs: clusterstate.SnapshotCAs{Talos: talos, Kubernetes: kubernetes}}
	}
	before, after, talos := rotated.Add(-time.Second), rotated.Add(time.Second), []string{"Talos"}
	for name, test := range map[string]struct {
		name   string
		listed *backup.Snapshot
		want   []string
	}{
		"same CAs, whatever the time":           {listed: listed(before, "new", "k8s")},
		"after the CA was made, but not in use": {listed: listed(after, "old", "k8s"), want: talos},
		"both differ":                           {listed: listed(after, "old", "old"), want: []string{"Talos", "Kubernetes"}},
		"no fingerprints, earlier":              {listed: listed(before, "", ""), want: talos},
		"no fingerprints, later":                {listed: listed(after, "", "")},
		"a wrong clock blames no original CA":   {listed: listed(generated.Add(-time.Hour), "", ""), want: talos},
		"unlisted, earlier":                     {name: backup.ObjectName(before), want: talos},
		"empty entry, earlier":                  {name: backup.ObjectName(before), listed: &backup.Snapshot{}, want: talos},
		"unlisted, later":                       {name: backup.ObjectName(after)},
		"a file without a time":                 {name: "db.snapshot"},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, test.want, RotatedSince(current, test.name, test.listed))
			require.Equal(t, test.want != nil, CheckRotation(current, test.name, test.listed, false) != nil)
			require.NoError(t, CheckRotation(current, test.name, test.listed, true))
			require.Empty(t, RotatedSince(nil, test.name, test.listed), "unknown CAs block nothing")
		})
	}
}

func TestRotatedSince_EtcdCA(t *testing.T) {
	generated := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	rotated := generated.AddDate(0, 6, 0)
	current := clusterstate.Authorities{
		"aggregator": {SHA256: "aggregator", NotBefore: generated},
		"kubernetes": {SHA256: "k8s", NotBefore: generated},
		"etcd":       {SHA256: "new", NotBefore: rotated},
	}
	listed := func(at time.Time, etcd string) *backup.Snapshot {
		return &backup.Snapshot{Name: "listed", Time: at, CAs: clusterstate.SnapshotCAs{Kubernetes: "k8s", Etcd: etcd}}
	}
	require.Equal(t, []string{"etcd"}, RotatedSince(current, "", listed(rotated.Add(time.Hour), "old")))
	require.Equal(t, []string{"etcd"}, RotatedSince(current, "", listed(rotated.Add(-time.Hour), "")))
	require.Empty(t, RotatedSince(current, "", listed(rotated.Add(time.Hour), "new")))
	require.False(t, KubernetesCAReplaced(current))
}
