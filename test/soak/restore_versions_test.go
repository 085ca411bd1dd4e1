package soak

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

// restoreFrom backs up an etcd with the given contents and signs a restore of that snapshot.
func (s *scenario) restoreFrom(data []byte) {
	s.locked(func() { s.machine("cp-1").Etcd.Data = data })
	s.signBackup()
	s.awaitOperation("op-1", clusterstate.OperationCompleted)
	require.True(s.t, s.restore(s.cluster, 0, ""))
}

func TestRestore_RefusesIncompatibleSnapshot(t *testing.T) {
	t.Parallel()
	etcd37, err := os.ReadFile("../../backup/revision/testdata/etcd-3.7.snapshot")
	require.NoError(t, err)
	kubernetes := func(versions ...string) []byte {
		pods := map[string]string{}
		for n, version := range versions {
			pods[fmt.Sprint("/registry/pods/kube-system/kube-apiserver-cp-", n)] = "registry.k8s.io/kube-apiserver:" + version
		}
		return model.NewSnapshot(pods, 700)
	}
	for want, data := range map[string][]byte{
		"storage version v3.7":  etcd37,
		"from Kubernetes v1.37": kubernetes("v1.38.0", "v1.37.1", "v1.38.0"),
		"--accept-older":        kubernetes("v1.34.0"),
	} {
		play(t, 1, 0, func(s *scenario) {
			s.restoreFrom(data)
			s.await("a pause", func(state *clusterstate.State) bool {
				return restoreOf(state) != nil && restoreOf(state).Phase == clusterstate.OperationPaused
			})
			op := restoreOf(s.state())
			require.Regexp(s.t, "nothing was changed: .*"+want, display.Text(op.Failure))
			require.False(s.t, op.Marked)
			s.locked(func() { require.Zero(s.t, s.w.calls["Reset"]) })
		}, withBackups)
	}
}
