package kube

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestNode_UnderPressureHasNoRoom(t *testing.T) {
	node := nodeOf(&corev1.Node{Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
		{Type: corev1.NodeMemoryPressure, Status: corev1.ConditionFalse},
		{Type: corev1.NodeDiskPressure, Status: corev1.ConditionTrue},
		{Type: corev1.NodeReady, Status: corev1.ConditionTrue},
	}}}, time.Time{})
	require.Equal(t, []string{"DiskPressure"}, node.Pressure)
	require.False(t, node.HasRoomFor(Node{}))
}
