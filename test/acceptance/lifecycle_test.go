package acceptance

import (
	"os"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/stretchr/testify/require"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func (c *cluster) bringUp(t *testing.T) {
	c.push(t, "Create the cluster")
	c.startAgent(t)
	c.awaitReady(t)
}

func (c *cluster) reboot(t *testing.T) {
	c.watchAvailability(t)
	for _, target := range []string{"cp-2", "w-1"} {
		before := c.bootIDs(t)
		c.operate(t, "run-op", "node", "reboot", target)
		c.requireHealthy(t)
		for name, id := range c.bootIDs(t) {
			require.Equal(t, name == target, id != before[name], "whether %s rebooted", name)
		}
		c.awaitReady(t)
	}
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
