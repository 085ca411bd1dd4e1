package reconcile

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/recovery"
)

func TestWhatARestoreSaysAtItsEnd(t *testing.T) {
	marker := func(raised int64, survivors *recovery.Survivors) *recovery.Marker {
		m := &recovery.Marker{Target: "cp-1", Machines: make([]recovery.Machine, 3), Recovered: &recovery.Recovered{Verified: "it began with the snapshot's 23 keys"}, Survivors: survivors}
		m.Snapshot.Name, m.Snapshot.Raised = "etcd-20261130T204724Z.snapshot.age", raised
		return m
	}
	const began = "restored etcd from etcd-20261130T204724Z.snapshot.age on cp-1, and 3 control planes have joined: it began with the snapshot's 23 keys; "
	const raised = "the revision was raised so that API clients reload their data"
	for name, test := range map[string]struct {
		marker *recovery.Marker
		want   string
	}{
		"nothing lived through it": {marker(9, &recovery.Survivors{}), began + raised + "; the Kubernetes API responds"},
		"kubelets alone did":       {marker(9, &recovery.Survivors{Kubelets: make([]recovery.SurvivingKubelet, 2)}), began + raised + "; the Kubernetes API responds; restarted 2 kubelets"},
		"a kubelet and a pod did": {marker(9, &recovery.Survivors{Kubelets: make([]recovery.SurvivingKubelet, 1), Pods: make([]recovery.SurvivingPod, 1)}),
			began + raised + "; the Kubernetes API responds; restarted 1 kubelet and 1 network pod"},
		"Kubernetes was not asked, nor the revision raised": {marker(0, nil), began +
			"the revision was not raised, as requested, so restart controllers and pods that watch the API, which may keep stale data"},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, test.want, restored(test.marker)) })
	}
}
