package reconcile

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/internal/testing/talossim"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

const (
	staticAddress = "127.50.0.99"
	labCluster    = "clusters/prod/cluster.yaml"
)

func machineFile(name string) string { return "clusters/prod/machines/" + name + ".yaml" }

// replace edits a file of the working tree.
func (l *lab) replace(file, old, with string) {
	l.t.Helper()
	text := string(l.fleet.files[file].Data)
	require.Contains(l.t, text, old)
	l.fleet.write(file, strings.Replace(text, old, with, 1))
}

// declareAddress changes a machine's endpoint, and gives it a static address.
func (l *lab) declareAddress(name, endpoint, static string) {
	l.replace(machineFile(name), "endpoint: "+l.farm.Node(name).Address(), "endpoint: "+endpoint+
		"\n  patches: [{inline: {apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: "+static+"/24}]}}]")
}

// pushUntil pushes the working tree and runs an agent until a machine has the reason. Ready applies
// to the whole cluster.
func (l *lab) pushUntil(name, reason string) *statefile.MachineState {
	l.t.Helper()
	commit := l.source.Push(l.fleet.files)
	return l.run(l.config(fmt.Sprint("agent-", l.source.Len())), func(r Report) bool {
		if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
			return false
		}
		s := r.Clusters[0].State
		return s.Revision.Applied == commit && s.Machines[name] != nil && s.Machines[name].Ready.Reason == reason && (reason != "Ready" || allReady(r))
	}).Clusters[0].State.Machines[name]
}

func (l *lab) modelled(name string, change func(*model.Machine)) {
	node := l.farm.Node(name).(modelNode)
	node.locked(func() { change(node.m) })
}

func (l *restoreLab) backsUpAndRestores() {
	m := l.moment()
	l.restores("restore", m, accepting)
	op := l.operation(l.agent(stands("restore")), "restore")
	require.Equal(l.t, statefile.OperationCompleted, op.Phase, op.FailureReason)
}

func withModelLab(t *testing.T, controlPlanes, workers int, scenario func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) { scenario(t, newModelLab(t, controlPlanes, workers)) })
}

func TestAddress_DHCPToStatic(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
		l.declareAddress("cp-1", staticAddress+"\n  maintenanceEndpoint: 192.0.2.1", staticAddress)
		l.modelled("cp-1", func(m *model.Machine) { m.IP = "192.0.2.1" })
		l.pushUntil("cp-1", "NotTrusted") // Only the static address is in a trusted network.

		l.modelled("cp-1", func(m *model.Machine) { m.IP = "127.50.0.1" })
		l.replace(machineFile("cp-1"), "192.0.2.1", "127.50.0.1")
		l.pushUntil("cp-1", "Ready")
		require.Equal(t, map[string]int{"cp-1": 1}, l.accepted("ApplyConfiguration"))
		l.promisesKept()
	})
}

func TestAddress_ChangeSurvivesCrashes(t *testing.T) {
	for point, killed := int32(1), true; killed && !t.Failed(); point++ {
		withModelLab(t, 3, 0, func(t *testing.T, l *lab) {
			l.pushUntil("cp-2", "Ready")
			l.declareAddress("cp-2", staticAddress, staticAddress)
			commit := l.source.Push(l.fleet.files)
			var points atomic.Int32
			killed, _ = l.runUntilKilled(l.config("doomed"),
				func(r Report) bool { return allReady(r) && r.Clusters[0].State.Revision.Applied == commit },
				func(string) bool { return points.Add(1) == point })
			require.Empty(t, l.pushUntil("cp-2", "Ready").PreviousAddress)
			l.turn(time.Hour) // An unconfirmed config would revert.
			l.modelled("cp-2", func(m *model.Machine) { require.Equal(t, staticAddress, m.IP) })
			require.Empty(t, l.accepted("Reboot"))
			l.promisesKept()
		})
	}
}

func TestAddress_MistakeRollsBack(t *testing.T) {
	withModelLab(t, 1, 1, func(t *testing.T, l *lab) {
		l.pushUntil("w-1", "Ready")
		l.declareAddress("w-1", "127.50.0.77", staticAddress)
		require.Equal(t, "127.50.0.2", l.pushUntil("w-1", "RolloutStopped").PreviousAddress)
		l.replace(machineFile("w-1"), "127.50.0.77", staticAddress)
		l.pushUntil("w-1", "Ready")
	})
}

func TestAddress_PendingKeepsBackupsAndRestores(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, inner *lab) {
		l := newRestoreLab(inner)
		l.replace(machineFile("cp-1"), "127.50.0.1", staticAddress)
		require.Contains(t, l.pushUntil("cp-1", "AddressPending").Ready.Message, "127.50.0.1")
		l.backsUpAndRestores()
	})
}

func TestHostname_ChangeDrainsAndReportsOldNode(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	l.pushUntil("w-1", "Ready")
	l.replace(machineFile("w-1"), "hostname: w-1", "hostname: db-1")
	renamed := l.pushUntil("w-1", "Ready")
	require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
	require.Equal(t, "db-1", renamed.Hostname)
	require.Contains(t, fmt.Sprint(renamed.Conditions), "kubectl delete node w-1")

	api, err := l.openKubernetes(l.fleet.bundle, []string{l.farm[0].Address()})
	require.NoError(t, err)
	nodes, err := api.Nodes(t.Context())
	require.NoError(t, err)
	require.Len(t, nodes, 3)
	require.NoError(t, api.DeleteNode(t.Context(), "w-1", nodes[2].UID))
	require.Nil(t, core.FindCondition(l.pushUntil("w-1", "Ready"), "StaleNode"))
}

func TestFirstConfig_KeepsBootImage(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
		l.limit = 10 * time.Minute
		id := strings.Repeat("ab", 32)
		l.modelled("cp-1", func(m *model.Machine) { m.Schematic, m.SecureBoot = id, true })
		require.Contains(t, l.pushUntil("cp-1", "WouldLoseExtensions").Ready.Message, "factory.talos.dev/metal-installer-secureboot/"+id)
		l.replace(labCluster, "{disk:", "{image: factory.talos.dev/metal-installer/"+id+", disk:")
		l.pushUntil("cp-1", "WouldLoseSecureBoot")
		require.Zero(t, l.mutating())
		l.replace(labCluster, "metal-installer", "metal-installer-secureboot")
		l.pushUntil("cp-1", "Ready")
	})
}

func TestFirstConfig_AcceptsDiskImage(t *testing.T) {
	for _, disk := range []string{"/dev/sda", "/dev/absent"} {
		withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
			l.modelled("cp-1", func(m *model.Machine) { m.Preinstalled = true })
			l.replace(labCluster, "/dev/sda", disk)
			l.pushUntil("cp-1", "Ready")
		})
	}
}

func TestFirstConfig_RenewedFingerprintKeepsApproval(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
		l.farm[0].Inject(talossim.Fault{Method: "ApplyConfiguration", Kind: refusedOnce().Kind, Code: codes.InvalidArgument, Times: 1})
		client, config := l.modelClient(), l.config("agent")
		client.Around = func(ctx context.Context, _ *model.Session, _ model.Call, send func(context.Context) error) error {
			defer l.modelled("cp-1", func(m *model.Machine) { m.KeyRenewals = 1 })
			return send(ctx)
		}
		config.OpenNodes = func(*talos.Bundle) Nodes { return nodesOn(client) }
		l.run(config, allReady)
	})
}

// Earlier releases accepted this fleet, and rendered 007 as "7".
func TestStricterRules_KeepNodesBackupsAndRestores(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, inner *lab) {
		inner.replace(labCluster, "  install:", `  patches: {all: [{inline: {
    machine: {env: {SLOT: 007, FIRMWARE: 1.10, SITE: "${SITE}", API_TOKEN: Qm2Xv9Lr4Tb8}},
    cluster: {network: {podSubnets: [10.100.0.0/16]}}}}]}
  install:`)
		inner.amend()
		l := newRestoreLab(inner)
		require.Subset(t, l.observe("cp-1").Active.Machine().Env(), map[string]string{"SLOT": "7", "FIRMWARE": "1.1"})
		l.replace(machineFile("cp-1"), "  role:", "  labels: {rack: a}\n  role:")
		l.pushUntil("cp-1", "Ready")
		require.Empty(t, l.accepted("Reboot"))
		l.backsUpAndRestores()
	})
}
