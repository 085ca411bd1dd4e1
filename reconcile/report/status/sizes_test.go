package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/statefile/clusterstate"
)

func TestSizes_PublishesLargeOrOldChanges(t *testing.T) {
	var sizes Sizes
	start := time.Unix(1e9, 0)
	publish := func(after time.Duration, size, inUse, quota int64) [3]int64 {
		etcd := &clusterstate.EtcdSummary{Members: []clusterstate.EtcdMemberSummary{{ID: "1", DBSize: size, DBSizeInUse: inUse, Quota: quota}}}
		sizes.Smooth(etcd, start.Add(after))
		return [3]int64{etcd.Members[0].DBSize, etcd.Members[0].DBSizeInUse, etcd.Members[0].Quota}
	}
	require.Equal(t, [3]int64{1000, 500, 2000}, publish(0, 1000, 500, 2000))
	require.Equal(t, [3]int64{1000, 500, 2000}, publish(time.Minute, 1040, 900, 2000), "a small change")
	require.Equal(t, [3]int64{1040, 900, 2000}, publish(5*time.Minute, 1040, 900, 2000), "five minutes later")
	require.Equal(t, [3]int64{900, 900, 2000}, publish(6*time.Minute, 900, 900, 2000), "a defragmentation")
	require.Equal(t, [3]int64{901, 901, 4000}, publish(7*time.Minute, 901, 901, 4000), "a new quota")
}
