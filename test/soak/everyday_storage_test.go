package soak

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/model"
)

const (
	troubleStorage = "storage-degraded"
	// replicaInterrupted is a machine that went down with a good replica while the volume was degraded.
	replicaInterrupted dayCause = "replica-interrupted"
)

// setStorageDegraded starts storage that Git does not declare, with a failing disk in the spare machine.
// A cluster with workers runs Longhorn and Ceph there, and the others run Longhorn on their control planes.
func (d *day) setStorageDegraded(on bool) {
	if on {
		only := storage.LonghornAPI
		if d.shape.workers > 0 {
			only = ""
		}
		d.runStorage(only, d.changedMachines()...)
		d.eachSecond(d.storageWatch())
		// The timeout declares no gate. It only spares the day an hour of polling.
		d.cluster.rollout = strings.TrimPrefix(d.cluster.rollout+", storage: {timeout: 12m}", ", ")
		d.commitEdit("report storage sooner", func(*edits) {})
	}
	d.storage(func(st *model.Storage) { st.Nodes[d.shape.spare].Failing = on })
}

// storageWatch returns the check that only a restore or a cluster shutdown takes a good replica from
// a degraded volume. It reads the model alone.
func (d *day) storageWatch() func() {
	var guarded []string
	return func() {
		st := &d.cluster.c.Storage
		for _, m := range d.cluster.c.Machines {
			if st.Nodes[m.Name] == nil && m.Node != nil { // Longhorn starts on a new Node.
				st.Nodes[m.Name] = &model.StorageNode{AllowScheduling: true}
			}
			stopsAll := m.DownBy == "shutdown" || restoreOf(d.w.stateOf("prod")) != nil
			if m.DownBy != "" && !stopsAll && slices.Contains(guarded, m.Name) {
				d.failLocked(replicaInterrupted, "%s went down for a %s while the volume was degraded", m.Name, m.DownBy)
			}
		}
		good, stale := st.InSync(time.Now())
		guarded = slices.DeleteFunc(good, func(name string) bool { return stale == 0 || d.cluster.c.Machine(name).DownBy != "" })
	}
}

// pausedForStorage reports whether an operation has rightly stopped at the degraded storage.
func (d *day) pausedForStorage() bool {
	return d.trouble.name == troubleStorage && d.troubled && slices.ContainsFunc(d.state().Operations, func(op *clusterstate.OperationState) bool {
		return op.Phase == clusterstate.OperationPaused && strings.Contains(strings.ToLower(display.Text(op.Failure)), "gate storage/")
	})
}

// storageAbilities lets the user add a wiped disk to Longhorn again.
func (d *day) storageAbilities(able map[string]func()) {
	for _, name := range d.cluster.names() {
		able["edit node "+name+" in Longhorn's UI"] = func() {
			d.storage(func(st *model.Storage) { st.Nodes[name].DiskChanged = false })
		}
	}
}

func TestEveryday_NoticesAnInterruptedReplica(t *testing.T) {
	t.Parallel()
	table := everydayTable()
	c := table[slices.IndexFunc(table, func(c dayCase) bool { return c.name() == "three/agent/reboot-change/storage-degraded/nothing/soon" })]
	c.trouble.set = func(d *day, on bool) {
		d.cluster.ungated = true
		d.setStorageDegraded(on)
	}
	failure, _ := playDay(t, c)
	require.Equal(t, replicaInterrupted, failure.cause, failure.text)
}

// The restore wipes Longhorn's disks, so the volume stays degraded until the user adds them again.
func TestEveryday_ClosedGateNamesWipedDisks(t *testing.T) {
	t.Parallel()
	table := everydayTable()
	c := table[slices.IndexFunc(table, func(c dayCase) bool { return c.name() == "three/apply/restore/storage-degraded/wrong-fix/soon" })]
	failure, history := playDay(t, c)
	require.Empty(t, failure.cause, failure.text)
	require.Contains(t, history, "the user follows GateBlocked: [edit node cp-2 in Longhorn's UI")
}
