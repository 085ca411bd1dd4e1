//go:build !unit

package reconcile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/support/storetest"
	"ichor.maesh.dev/test/talossim"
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
func (l *lab) pushUntil(name, reason string) *clusterstate.MachineState {
	l.t.Helper()
	commit := l.source.Push(l.fleet.files)
	return l.run(l.config(fmt.Sprint("agent-", l.source.Len())), func(r Report) bool {
		if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
			return false
		}
		s := r.Clusters[0].State
		return s.Revision.Applied == commit && s.Machines[name] != nil && readout.Of(s.Machines[name].Ready).Reason == reason && (reason != "Ready" || allReady(r))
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
	require.Equal(l.t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Failure))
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

func TestLong_Address_ChangeSurvivesCrashes(t *testing.T) {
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
		require.Contains(t, statetest.Message(l.pushUntil("cp-1", "AddressPending").Ready), "127.50.0.1")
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
	require.Contains(t, statetest.Describe(renamed.Conditions), "kubectl delete node w-1")

	api, err := l.openKubernetes(l.fleet.bundle, []string{l.farm[0].Address()})
	require.NoError(t, err)
	nodes, err := api.Nodes(t.Context())
	require.NoError(t, err)
	require.Len(t, nodes, 3)
	require.NoError(t, api.DeleteNode(t.Context(), "w-1", nodes[2].UID))
	require.Nil(t, readout.Find(l.pushUntil("w-1", "Ready"), "StaleNode"))
}

func TestFirstConfig_KeepsBootImage(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, l *lab) {
		l.limit = 10 * time.Minute
		id := strings.Repeat("ab", 32)
		l.modelled("cp-1", func(m *model.Machine) { m.Schematic, m.SecureBoot = id, true })
		require.Contains(t, statetest.Message(l.pushUntil("cp-1", "WouldLoseExtensions").Ready), "factory.talos.dev/metal-installer-secureboot/"+id)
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
		config.OpenNodes = func(*secretbundle.Bundle) gate.Nodes { return nodesOn(client) }
		l.run(config, allReady)
	})
}

// A running cluster may have this fleet, in which 007 renders as "7".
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

func TestAgent_OversizedPatchKeepsBackups(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, inner *lab) {
		l := newRestoreLab(inner)
		l.replace(labCluster, "  install:", "  patches: {all: [{file: big.patch}]}\n  install:")
		l.fleet.write("clusters/prod/big.patch", nestedAliases())
		l.source.Push(l.fleet.files)
		report := l.agent(func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.Revision.Refused != nil
		})
		require.Contains(t, display.Text(report.Clusters[0].State.Revision.Refused.Findings[0]), "the YAML expands to more than")

		before := l.contents().Snapshots[0]
		l.turn(24 * time.Hour)
		l.agent(func(Report) bool { return l.contents().Snapshots[0].Time.After(before.Time) })
	})
}

// A running cluster may have patches that exceed the limits.
func TestStricterLimits_KeepBackupsAndRestores(t *testing.T) {
	withModelLab(t, 1, 0, func(t *testing.T, inner *lab) {
		const name = "clusters/prod/big.patch"
		inner.replace(labCluster, "  install:", "  patches: {all: [{file: big.patch}]}\n  install:")
		inner.fleet.write(name, "")
		inner.amend()
		l := newRestoreLab(inner)
		l.fleet.files[name].Data = []byte(nestedAliases()) // The applied commit shares this file.
		l.agent(func(r Report) bool { return strings.Contains(fmt.Sprint(r.Problems()), "the YAML expands") })
		l.backsUpAndRestores()
	})
}

func TestLong_Firewall_OnRealConnections(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	l.run(l.config("bring-up"), allReady)
	const file = "clusters/prod/cluster.yaml"
	text, _, _ := strings.Cut(string(l.fleet.files[file].Data), "  patches:")
	l.fleet.write(file, text+"  patches: {worker: [{file: firewall.yaml}]}\n")
	controlPlane := l.farm.Node("cp-1").Address() + "/32"
	l.fleet.write("clusters/prod/firewall.yaml", fleettest.FirewallPatch(controlPlane)+fleettest.ClusterRules("127.0.0.0/8"))
	l.source.Push(l.fleet.files)
	before := l.accepted("ApplyConfiguration")["w-1"]

	report := l.run(l.config("agent"), says(map[string]string{"w-1": "RolloutStopped"}))
	require.Contains(t, statetest.Text(saysOf(report, "w-1").Message), "the agent could not open a new connection")
	require.Equal(t, before+1, l.accepted("ApplyConfiguration")["w-1"])
}

// behindProxy runs an agent whose proxy has no witness, until an operation is in a phase. The
// model opens no connection, so only the conclusions differ.
func (l *lab) behindProxy(name string, phase clusterstate.OperationPhase) (op *clusterstate.OperationState) {
	agent, stop := startIn(nodeproxy.With(context.Background(), nodeproxy.Routes{"prod": {}}), l.config("proxied-"+name))
	defer stop()
	l.await(func() bool {
		report := agent.Report()
		if !inPhase(name, phase)(report) {
			return false
		}
		op = decidetest.OperationNamed(report.Clusters[0].State, name)
		return op.Message != diag.None
	})
	return op
}

func TestNodeProxy_SilenceNeedsAWitness(t *testing.T) {
	t.Parallel()
	const override = "ichor-override@prod"
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		l.push("worker", override, fleettest.NodeAction("w-1", l.uuid("w-1"), "shutdown"))
		l.behindProxy("worker", clusterstate.OperationShutDown) // cp-1 responds.
		l.farm.Node("w-1").PowerOn()
		l.comes("worker", clusterstate.OperationCompleted)

		l.push("all", override, fmt.Sprintf("  kind: shutdown\n  shutdown: {confirm: prod, machines: {cp-1: %s, w-1: %s}}\n",
			l.uuid("cp-1"), l.uuid("w-1")))
		require.Contains(t, display.Text(l.behindProxy("all", clusterstate.OperationPaused).Message), "cannot confirm that cp-1 is off: nothing responds through the node proxy")
	})
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		require.NoError(t, l.farm.Node("w-1").PowerOff())
		require.NoError(t, l.farm.Node("cp-1").PowerOff())
		l.push("gone", override, fleettest.NodeAction("w-1", l.uuid("w-1"), "remove")+"    confirm: w-1\n    gone: true\n")
		require.Contains(t, display.Text(l.behindProxy("gone", clusterstate.OperationPending).Message), "its silence proves nothing")
	})
}

func TestNodeProxy_RemovedClusterStopsNoOther(t *testing.T) {
	b := newBench(t, "prod", "staging")
	agent, stop := startIn(nodeproxy.With(context.Background(), nodeproxy.Routes{"staging": {}}), b.config())
	defer stop()
	b.agent = agent
	b.until("prod", applied(b.source.Tip()))
	require.NotContains(t, b.log.String(), "unknown cluster")

	maps.DeleteFunc(b.files, func(name string, _ *fstest.MapFile) bool { return strings.HasPrefix(name, "clusters/staging/") })
	b.until("prod", applied(b.source.Push(b.files)))
	b.write(prodFile, b.read(prodFile)+"# changed\n")
	b.until("prod", applied(b.source.Push(b.files)))
	require.Contains(t, b.log.String(), "--node-proxy names the unknown cluster")
}

// TestNoSecretIsWrittenAnywhere plants canaries in the bundle, a sealed patch, the S3 keys and the Git token, runs the whole path
// with troubles whose texts bear them, and searches everything that was written. It ends the agent as SIGTERM does.
func TestNoSecretIsWrittenAnywhere(t *testing.T) {
	const patchCanary, keyCanary, tokenCanary = "canary-of-the-sealed-patch", "canary-of-the-s3-key", "canary-of-the-git-token"
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		l.sealedPatch(patchCanary)
		l.fleet.write("clusters/prod/cluster.yaml", string(l.fleet.files["clusters/prod/cluster.yaml"].Data)+"  patches: {all: [{file: patch.age}]}\n")
		l.amend()
		store := storetest.NewMemory()
		broken := &countedStore{Store: store}
		l.store = broken
		l.scrubber.Add(keyCanary, tokenCanary)

		agent, stop := start(l.config("agent-1"))
		defer stop()
		ready := func(why string) {
			t.Helper()
			l.await(func() bool { return allReady(agent.Report()) }, why)
		}
		ready("at first")

		l.source.fail(errors.New("https://x:" + tokenCanary + "@git.example.com answered 403"))
		l.await(func() bool { return agent.Report().Git != "" })
		broken.fail(fmt.Errorf("signing with %s: %w", keyCanary, objectstore.ErrUnavailable))
		l.await(func() bool { return agent.Report().Clusters[0].Ready.Reason == "StateUnavailable" })
		report := agent.Report()
		broken.fail(nil)
		l.source.fail(nil)
		ready("after the troubles")

		// A changed secret travels over the machines, and one is drifted by hand.
		l.sealedPatch(patchCanary + "-2")
		commit := l.source.Push(l.fleet.files)
		l.await(func() bool {
			r := agent.Report()
			return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && l.accepted("ApplyConfiguration")["w-1"] >= 3
		}, "the change was tried and confirmed: %v", agent.Report().Problems())

		began := time.Now()
		stop()
		require.Less(t, time.Since(began), core.DefaultTiming().Call, "no call was open, so it waits for nothing that has a limit")

		written := map[string]string{"the log": l.log.String()}
		text, err := json.Marshal(report)
		require.NoError(t, err)
		written["the report"] = string(text)
		last, err := l.handle("reader").Load(context.Background())
		require.NoError(t, err)
		status, err := json.Marshal(status.StatusOf(last, nil))
		require.NoError(t, err)
		written["the status"] = string(status)
		for key, data := range store.Snapshot() {
			written[key] = string(data)
		}
		require.Greater(t, len(written), 10, "state, lease and audit were written")
		secrets := append(l.fleet.bundle.Scalars(), patchCanary, keyCanary, tokenCanary)
		for name, text := range written {
			for _, secret := range secrets {
				require.False(t, strings.Contains(text, secret), "%s holds a secret (%.6s…)", name, secret)
			}
		}
		require.Contains(t, written["the log"], "(hidden)", "the canaries were met, and hidden")
	})
}

// sealedPatch writes an encrypted patch that contains the value.
func (l *lab) sealedPatch(value string) {
	l.fleet.write("clusters/prod/patch.age", l.fleet.key.Encrypt("machine:\n  sysctls:\n    kernel.core_pattern: \""+value+"\"\n"))
}

// Since 1.13.11, Talos refuses the time check to readers.
func TestTimeCheck_WorksWithCurrentRoles(t *testing.T) {
	t.Parallel()
	l := newSimulatedLabWith(t, talossim.Options{ControlPlanes: 1, TalosVersion: "v1.13.11"})
	l.replace(labCluster, "v1.13.6", "v1.13.11")
	l.amend()
	l.run(l.config("bring-up"), allReady)
	text, _, _ := strings.Cut(string(l.fleet.files[labCluster].Data), "  patches:")
	l.fleet.write(labCluster, text+"  patches: {all: [{file: time.yaml}]}\n")
	l.fleet.write("clusters/prod/time.yaml", fleettest.TimeServerPatch(model.DeadTimeServer))
	l.source.Push(l.fleet.files)

	var working string
	l.run(l.config("agent"), func(r Report) bool {
		if len(r.Clusters) > 0 && r.Clusters[0].State != nil {
			working = strings.Join(r.Clusters[0].State.Machines["cp-1"].Paths.Working, " ")
		}
		return working != ""
	})
	require.Contains(t, working, core.PathTime)
}
