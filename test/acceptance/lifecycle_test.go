package acceptance

import (
	"context"
	"os"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (c *cluster) bringUp(t *testing.T) {
	c.push(t, "Create the cluster")
	c.startAgent(t)
	if c.cni.given() || c.approver.given() {
		c.awaitNodes(t)
	}
	if c.cni.command != "" { // The agent creates a manifest's objects.
		c.install(t, c.cni)
	}
	if c.approver.given() {
		c.install(t, c.approver)
	}
	c.awaitReady(t)
	c.await(t, "the kubelets' serving certificates", c.servingCertificates)
}

// awaitNodes waits until every machine has registered. Without a CNI, nothing may be Ready then.
func (c *cluster) awaitNodes(t *testing.T) {
	c.await(t, "every Node to register", func(ctx context.Context) error {
		for _, m := range c.machines {
			node, err := c.machines[0].kube.CoreV1().Nodes().Get(ctx, m.name, metav1.GetOptions{})
			if err != nil {
				return err
			}
			require.False(t, c.cni.command != "" && nodeReady(node), "%s is Ready without a CNI", m.name)
		}
		return nil
	})
	status, err := c.status(call(t))
	require.NoError(t, err)
	require.False(t, c.cni.command != "" && status.Ready, "Ichor reports Ready without a CNI")
}

func (c *cluster) reboot(t *testing.T) {
	c.watchAvailability(t)
	targets := []string{c.controlPlanes()[c.controlPlaneCount/2].name}
	if len(c.workers()) > 0 {
		targets = append(targets, "w-1")
	}
	for _, target := range targets {
		before := c.bootIDs(t)
		c.operate(t, "run-op", "node", "reboot", target)
		c.requireHealthy(t)
		for name, id := range c.bootIDs(t) {
			require.Equal(t, name == target, id != before[name], "whether %s rebooted", name)
		}
		c.awaitReady(t)
	}
}

func (c *cluster) shutDown(t *testing.T) {
	before, marker := c.bootIDs(t), c.createMarker(t)
	c.operate(t, "run-op", "shutdown", "--cluster", clusterName, "--confirm", clusterName)
	for _, m := range c.machines {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		_, err := m.talos(t).Version(ctx)
		cancel()
		require.Error(t, err, "%s still responds", m.name)
	}
	c.powerOn()
	c.awaitReady(t)
	for name, id := range c.bootIDs(t) {
		require.NotEqual(t, before[name], id, "%s must have booted again", name)
	}
	_, err := c.machines[0].configMaps().Get(call(t), marker.Name, metav1.GetOptions{})
	require.NoError(t, err, "etcd must have kept its data")
}

func (c *cluster) removal(t *testing.T) {
	last := len(c.machines) - 1
	worker := c.machines[last]
	c.machines = c.machines[:last]
	boots := c.bootIDs(t)
	c.operate(t, "run-op", "node", "remove", worker.name, "--confirm", worker.name, "--then", "reboot")
	require.NoError(t, worker.inMaintenance(call(t)))
	_, err := c.machines[0].kube.CoreV1().Nodes().Get(call(t), worker.name, metav1.GetOptions{})
	require.True(t, apierrors.IsNotFound(err), "the Node of %s must be gone: %v", worker.name, err)

	require.NoError(t, os.Remove(c.path(worker.file())))
	c.push(t, "Delete the removed worker")
	c.awaitReady(t)
	require.Equal(t, boots, c.bootIDs(t), "no other machine reboots")
}

// tearDown returns the machines to maintenance mode, because the run deletes the cluster's keys.
func (c *cluster) tearDown(t *testing.T) {
	c.stopAgent(t)
	c.wipe(t, c.machines)
}

// wipe erases the config and data of machines through the Talos API.
func (c *cluster) wipe(t *testing.T, machines []*machine) {
	for _, m := range machines {
		require.NoError(t, m.talos(t).ResetGeneric(call(t), &machineapi.ResetRequest{
			Reboot: true, Mode: machineapi.ResetRequest_SYSTEM_DISK,
			SystemPartitionsToWipe: []*machineapi.ResetPartitionSpec{{Label: "EPHEMERAL", Wipe: true}, {Label: "STATE", Wipe: true}},
		}), m.name)
	}
	for _, m := range machines {
		c.await(t, m.name+" to enter maintenance mode", m.inMaintenance)
	}
}
