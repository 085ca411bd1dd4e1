package acceptance

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// requireHealthy checks, without waiting, that the control planes are the voters of one etcd and
// have ready API servers, and that every machine has its volume and a ready, schedulable Node.
func (c *cluster) requireHealthy(t *testing.T) {
	t.Helper()
	want := map[string]bool{}
	for _, m := range c.controlPlanes() {
		want[m.name] = true
	}
	for _, m := range c.controlPlanes() {
		list, err := m.talos(t).EtcdMemberList(call(t), &machineapi.EtcdMemberListRequest{QueryLocal: true})
		require.NoError(t, err, m.name)
		voters := map[string]bool{}
		for _, member := range list.GetMessages()[0].GetMembers() {
			voters[member.GetHostname()] = !member.GetIsLearner()
		}
		require.Equal(t, want, voters, "etcd's voters on %s", m.name)
		_, err = m.readyz(call(t))
		require.NoError(t, err)
	}
	for _, m := range c.machines {
		node, err := c.machines[0].kube.CoreV1().Nodes().Get(call(t), m.name, metav1.GetOptions{})
		require.NoError(t, err)
		require.False(t, node.Spec.Unschedulable, "%s is cordoned", m.name)
		require.True(t, nodeReady(node), "the Node of %s is not ready", m.name)
		if c.volumeDisk != "" {
			volume, err := safe.StateGetByID[*block.VolumeStatus](call(t), m.talos(t).State(), constants.UserVolumePrefix+clusterName)
			require.NoError(t, err, m.name)
			require.Equal(t, block.VolumePhaseReady, volume.TypedSpec().Phase, "the volume of %s: %s", m.name, volume.TypedSpec().ErrorMessage)
		}
	}
}

func nodeReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// servingCertificates returns nil if every kubelet that requests a serving certificate has one.
func (c *cluster) servingCertificates(ctx context.Context) error {
	if !c.approver.given() {
		return nil
	}
	for _, m := range c.machines {
		talos, err := m.dial(ctx, client.WithConfigFromFile(m.talosconfig))
		if err != nil {
			return err
		}
		files, err := talos.LS(ctx, &machineapi.ListRequest{Root: constants.KubeletPKIDir + "/kubelet-server-current.pem"})
		if err == nil {
			_, err = files.Recv()
		}
		if _ = talos.Close(); err != nil {
			return fmt.Errorf("the kubelet of %s has no serving certificate: %w", m.name, err)
		}
	}
	return nil
}
