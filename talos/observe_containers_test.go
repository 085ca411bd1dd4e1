package talos

import (
	"fmt"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/stretchr/testify/require"
)

func TestExitLog_CorrectsFrozenStatus(t *testing.T) {
	const pod = "kube-system/kube-apiserver-cp-1"
	container := func(n int, status string) *machineapi.ContainerInfo {
		return &machineapi.ContainerInfo{PodId: pod, Name: "kube-apiserver", Id: fmt.Sprint(pod, ":kube-apiserver:", n), Status: status}
	}
	var log exitLog
	observe := func(sandbox string, containers ...*machineapi.ContainerInfo) StaticPod {
		frozen := StaticPod{Name: "kube-apiserver", Revision: "2", Ready: true}
		log.correct(&frozen, append(containers, &machineapi.ContainerInfo{PodId: pod, Name: pod, InternalId: sandbox}))
		return frozen
	}
	require.True(t, observe("a").Ready, "a missing container proves nothing")
	require.True(t, observe("a", &machineapi.ContainerInfo{PodId: "tenant/kube-apiserver-0", Name: "kube-apiserver", Status: criExited}).Ready)
	for range 2 {
		require.Equal(t, StaticPod{Name: "kube-apiserver", Revision: "2", Waiting: "Terminated"}, observe("a", container(0, criExited)))
	}
	require.True(t, observe("a", container(0, criExited), container(1, criRunning)).Ready)
	for n := 1; n <= 3; n++ {
		require.Equal(t, StaticPod{Name: "kube-apiserver", Revision: "2", Waiting: "CrashLoopBackOff", Current: true, Restarts: n}, observe("a", container(n, criExited)))
	}
	require.Equal(t, "Terminated", observe("b", container(4, criExited)).Waiting, "a new pod starts a new count")
}
