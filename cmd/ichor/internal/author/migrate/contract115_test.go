package migrate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos/machineconfig/meaning"
)

const oldEtcd = "cluster:\n  etcd:\n    image: example.com/etcd:v3.7.5\n    listenSubnets: [10.0.0.0/16]\n" +
	"    advertisedSubnets: [10.0.0.0/24]\n    extraArgs:\n      quota-backend-bytes: \"4294967296\"\n"

func fleetOn115(contract string) files {
	return newFleet(contract, "  patches: {controlPlane: [{file: etcd.yaml}]}\n").replace("cluster.yaml", "v1.14.1", "v1.15.0").with("etcd.yaml", oldEtcd)
}

func TestPrepare_ToContract115(t *testing.T) {
	// At v1.15 itself the patch is invalid, and the migration repairs it.
	for _, from := range []string{"v1.5", "v1.13", "v1.14", "v1.15"} {
		f := fleetOn115(from)
		before, invalid := renderAll(f.load(t))
		if from == "v1.15" {
			require.ErrorContains(t, invalid, "cluster.etcd.image moved to EtcdMemberConfig.image")
		}
		_, err := f.migrateTo(t, "v1.15")
		require.NoError(t, err, from)
		require.Contains(t, f["cluster.yaml"], "contract: v1.15")
		require.Contains(t, f["etcd.yaml"], "kind: EtcdMemberConfig")
		after, err := renderAll(f.load(t))
		require.NoError(t, err, from)
		require.True(t, after["cp-1"].Has("EtcdCAConfig"))
		require.Equal(t, []string{"4294967296"}, after["cp-1"].EtcdMemberConfig().ExtraArgs()["quota-backend-bytes"])
		if from != "v1.14" {
			continue
		}
		for name := range after {
			require.Empty(t, meaning.Compare(before[name], after[name]), name)
			_, reboots, err := meaning.NeedsReboot(before[name], after[name])
			require.NoError(t, err)
			require.Empty(t, reboots, name)
		}
	}
}

func TestPrepare_Contract114KeepsEtcdSection(t *testing.T) {
	f := fleetOn115("v1.13")
	_, err := f.migrateTo(t, "v1.14")
	require.NoError(t, err)
	require.Equal(t, oldEtcd, f["etcd.yaml"])
}

func TestPrepare_Contract115NeedsItsTalos(t *testing.T) {
	_, err := newFleet("v1.14", "").migrateTo(t, "v1.15")
	require.ErrorContains(t, err, "contract v1.15 needs Talos v1.15")
}
