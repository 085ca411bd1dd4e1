//go:build !unit

package reconcile

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/talossim"
)

func (l *lab) id() string { return schema.ClusterID(l.fleet.bundle.ClusterID()) }

// push puts a signed operation into the repository.
func (l *lab) push(name, namespace, body string) {
	created := l.clock.Now()
	if !strings.Contains(body, "shutdown") { // A boot after its creation would end a shutdown.
		created = created.Add(-time.Minute)
	}
	l.pushCreated(created, name, namespace, body)
}

func (l *lab) pushCreated(created time.Time, name, namespace, body string) {
	text := decidetest.OperationText(name, l.id(), created, time.Hour, body)
	l.fleet.write("operations/"+name+".yaml", text)
	l.fleet.write("operations/"+name+".yaml.sig", string(l.alice.Sign(text, namespace)))
	l.source.Push(l.fleet.files)
}

func (l *lab) uuid(name string) string { return l.farm.Node(name).UUID() }

// phase waits until an operation is in a phase.
func inPhase(name string, phase clusterstate.OperationPhase) func(Report) bool {
	return func(r Report) bool {
		for _, c := range r.Clusters {
			if op := decidetest.OperationNamed(c.State, name); op != nil && op.Phase == phase {
				return true
			}
		}
		return false
	}
}

func TestASignedFileInGitRebootsAMachineOnce(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 1, func(t *testing.T, l *lab) {
		t.Cleanup(l.promisesKept)
		l.run(l.config("agent-1"), allReady)
		l.push("reboot-w1", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
		report := l.run(l.config("agent-2"), inPhase("reboot-w1", clusterstate.OperationCompleted))
		op := decidetest.OperationNamed(report.Clusters[0].State, "reboot-w1")
		require.NotNil(t, op)
		require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
		require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
		require.Nil(t, report.Clusters[0].State.Lock)
		require.Contains(t, op.Signer, "alice")
	})
}

// does pushes a signed operation and runs an agent until it is in a phase.
func (l *lab) does(name, body string, phase clusterstate.OperationPhase) *clusterstate.OperationState {
	l.t.Helper()
	l.push(name, "ichor-override@prod", body)
	return l.comes(name, phase)
}

// comes runs an agent until an operation is in a phase, and the cluster lock is given back.
func (l *lab) comes(name string, phase clusterstate.OperationPhase) *clusterstate.OperationState {
	l.t.Helper()
	config := l.config("agent-" + name + "-" + string(phase))
	if phase != clusterstate.OperationPaused { // what is waited for comes, however busy the host
		config.Timing.Patience, config.Timing.Return = 4*ample, 4*ample
	}
	report := l.run(config, inPhase(name, phase))
	op := decidetest.OperationNamed(report.Clusters[0].State, name)
	require.NotNil(l.t, op, name)
	require.Equal(l.t, phase, op.Phase, "%s at %s: %s", name, op.Step, display.Text(op.Message))
	require.Nil(l.t, report.Clusters[0].State.Lock, name)
	return op
}

// leader is the control plane that leads etcd.
func (l *lab) leader() string {
	l.t.Helper()
	found := ""
	l.await(func() bool {
		for _, node := range l.farm {
			o := l.observe(node.Name())
			if o.Etcd.MemberID != 0 && o.Etcd.MemberID == o.Etcd.Leader {
				found = node.Name()
			}
		}
		return found != ""
	})
	return found
}

// TestEveryNodeAction carries out one action after another.
func TestEveryNodeAction(t *testing.T) {
	t.Parallel()
	onBoth(t, 3, 2, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		node := func(machine, action, more string) string {
			return fleettest.NodeAction(machine, l.uuid(machine), action) + more
		}

		l.does("kubelet", node("w-1", "restart-service", "    service: kubelet\n"), clusterstate.OperationCompleted)
		require.Equal(t, 1, l.accepted("ServiceRestart")["w-1"])

		op := l.does("cri", node("w-1", "restart-service", "    service: cri\n"), clusterstate.OperationPaused)
		require.Contains(t, display.Text(op.Failure), `service "cri" doesn't support restart operation via API`)
		l.push("cancel-cri", "ichor-override@prod", fmt.Sprintf("  kind: cancel\n  cancel:\n    operation: cri\n    digest: %s\n", op.Digest))
		l.comes("cri", clusterstate.OperationCancelled)

		leads := l.leader()
		l.does("forfeit", node(leads, "etcd-forfeit-leadership", ""), clusterstate.OperationCompleted)
		require.Equal(t, 1, l.accepted("EtcdForfeitLeadership")[leads])
		require.NotEqual(t, leads, l.leader())
		l.does("defrag", node(leads, "etcd-defrag", ""), clusterstate.OperationCompleted)
		require.Equal(t, 1, l.accepted("EtcdDefragment")[leads])

		l.does("reboot", node("cp-2", "reboot", ""), clusterstate.OperationCompleted)
		require.Equal(t, 1, l.accepted("Reboot")["cp-2"])

		l.does("stop", node("w-1", "shutdown", ""), clusterstate.OperationShutDown)
		l.await(func() bool { return !l.farm.Node("w-1").Powered() })
		l.farm.Node("w-1").PowerOn()
		op = l.comes("stop", clusterstate.OperationCompleted)
		require.Contains(t, display.Text(op.Message), "is running again")
		require.Equal(t, 1, l.accepted("Shutdown")["w-1"])

		l.does("remove-w-2", node("w-2", "remove", "    confirm: w-2\n    then: reboot\n"), clusterstate.OperationCompleted)
		require.Equal(t, 1, l.accepted("Reset")["w-2"])

		// One of three is off for good: its member and its Node go.
		require.NoError(t, l.farm.Node("cp-3").PowerOff())
		op = l.does("gone-cp-3", node("cp-3", "remove", "    confirm: cp-3\n    gone: true\n"), clusterstate.OperationCompleted)
		require.Zero(t, l.accepted("Reset")["cp-3"])
		removed := 0
		for _, n := range l.accepted("EtcdRemoveMemberByID") {
			removed += n
		}
		require.Equal(t, 1, removed, display.Text(op.Message))
		require.Empty(t, l.cordonedNodes())
		l.acceptedOnceEach()
	})
}

// cordonedNodes are the nodes that Ichor left cordoned.
func (l *lab) cordonedNodes() []string {
	l.t.Helper()
	api, err := l.openKubernetes(l.fleet.bundle, []string{l.farm.Node("cp-1").Address()})
	require.NoError(l.t, err)
	var names []string
	l.await(func() bool {
		nodes, err := api.Nodes(l.t.Context())
		if err != nil {
			return false
		}
		for _, node := range nodes {
			if node.CordonedBy != "" {
				names = append(names, node.Name)
			}
		}
		return true
	})
	return names
}

// acceptedOnceEach is that no call that an operation makes was accepted twice by a machine.
func (l *lab) acceptedOnceEach() {
	l.t.Helper()
	for _, method := range []string{"Reboot", "Shutdown", "Reset", "EtcdDefragment", "EtcdForfeitLeadership"} {
		for machine, times := range l.accepted(method) {
			require.Equal(l.t, 1, times, "%s took %s", machine, method)
		}
	}
}

// lowerCount lowers the cluster's count in Git.
func lowerCount(l *lab, count int) {
	text := string(l.fleet.files["clusters/prod/cluster.yaml"].Data)
	l.fleet.write("clusters/prod/cluster.yaml", replaceOnce(l.t, text, "{count: 3}", fmt.Sprintf("{count: %d}", count)))
	l.source.Push(l.fleet.files)
}

func replaceOnce(t testing.TB, text, old, other string) string {
	t.Helper()
	require.Equal(t, 1, strings.Count(text, old), "%q in %s", old, text)
	return strings.Replace(text, old, other, 1)
}

// stateOf is the state of the one cluster; nil as long as none was read.
func stateOf(r Report) *clusterstate.State {
	if len(r.Clusters) == 0 {
		return nil
	}
	return r.Clusters[0].State
}

// resume signs a resume of a paused operation, for the pause that it is at.
func (l *lab) resume(op *clusterstate.OperationState) {
	l.push(fmt.Sprintf("resume-%s-%d", op.Name, op.Pause), "ichor-override@prod",
		fmt.Sprintf("  kind: resume\n  resume:\n    operation: %s\n    digest: %s\n    pause: %d\n", op.Name, op.Digest, op.Pause))
}

// TestAStuckDrainPausesAndAResumeGoesOn holds a pod for longer than a drain may take: the machine takes pods again, nothing is rebooted, and a
// resume begins with the drain.
func TestAStuckDrainPausesAndAResumeGoesOn(t *testing.T) {
	if *simulate {
		t.Skip("test/kube covers this with a real PodDisruptionBudget")
	}
	t.Parallel()
	onModel(t, 1, 2, func(t *testing.T, l *lab) {
		text := string(l.fleet.files["clusters/prod/cluster.yaml"].Data)
		const limit = 20 * time.Minute // however busy the host is
		l.fleet.write("clusters/prod/cluster.yaml", text+"  rollout: {drain: {timeout: "+limit.String()+"}}\n")
		l.source.Push(l.fleet.files)
		l.run(l.config("bring-up"), allReady)
		w1 := l.farm.Node("w-1").(modelNode)
		w1.locked(func() { w1.m.Node.Pods, w1.m.Node.Held = 2, "is held by the budget shop/web" })
		l.push("reboot", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
		turned := false
		report := l.run(l.config("agent-1"), func(r Report) bool {
			if state := stateOf(r); state != nil && !turned {
				if op := decidetest.OperationNamed(state, "reboot"); op != nil && strings.Contains(display.Text(op.Message), "is held by the budget") {
					turned = true
					l.turn(limit)
				}
			}
			return inPhase("reboot", clusterstate.OperationPaused)(r)
		})
		op := decidetest.OperationNamed(report.Clusters[0].State, "reboot")
		require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
		require.Contains(t, display.Text(op.Failure), "shop/web-0 is held by the budget shop/web")
		require.Empty(t, l.cordonedNodes())
		require.Empty(t, l.accepted("Reboot"))

		w1.locked(func() { w1.m.Node.Held = "" })
		l.resume(op)
		l.comes("reboot", clusterstate.OperationCompleted)
		require.Empty(t, l.cordonedNodes())
		require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
	})
}

// TestARequestThatTalosDropsPausesAndIsNotMadeTwice lets Talos answer OK and drop the reboot, as it does while something else runs.
func TestARequestThatTalosDropsPausesAndIsNotMadeTwice(t *testing.T) {
	t.Parallel()
	onModel(t, 1, 2, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		remove := l.farm.Node("w-1").Inject(talossim.Fault{Method: "Reboot", Kind: talossim.DropEffect})
		defer remove()
		l.push("reboot", "ichor-operation@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
		config, turned := l.config("agent-1"), false
		report := l.run(config, func(r Report) bool {
			if state := stateOf(r); state != nil && state.LoneIntent() != nil && state.LoneIntent().Outcome == clusterstate.OutcomeOK && !turned {
				turned = true
				l.turn(config.Timing.Return)
			}
			return inPhase("reboot", clusterstate.OperationPaused)(r)
		})
		op := decidetest.OperationNamed(report.Clusters[0].State, "reboot")
		require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
		require.Contains(t, display.Text(op.Failure), "w-1 did not reboot within "+config.Timing.Return.String())
		require.Empty(t, l.cordonedNodes())

		// Somebody cycles its power, which completes the operation without a resume or another call.
		require.NoError(t, l.farm.Node("w-1").PowerCycle())
		l.comes("reboot", clusterstate.OperationCompleted)
		require.LessOrEqual(t, l.accepted("Reboot")["w-1"], 1)
		require.Empty(t, l.cordonedNodes())
	})
}

func TestLong_ClusterShutdown(t *testing.T) {
	t.Parallel()
	onBoth(t, 3, 1, func(t *testing.T, l *lab) {
		l.run(l.config("bring-up"), allReady)
		var members []talos.EtcdMember
		l.await(func() bool { members = l.observe("cp-1").Etcd.Members; return len(members) == 3 })
		body := "  kind: shutdown\n  shutdown:\n    confirm: prod\n    machines:\n"
		for _, node := range l.farm {
			body += fmt.Sprintf("      %s: %s\n", node.Name(), node.UUID())
		}
		l.does("power-cut", body, clusterstate.OperationShutDown)
		for _, node := range l.farm {
			l.await(func() bool { return !node.Powered() })
			require.Equal(t, 1, l.accepted("Shutdown")[node.Name()])
		}

		// The worker cannot start before a control plane, and one member cannot form a quorum.
		l.farm.Node("w-1").PowerOn()
		l.farm.Node("cp-3").PowerOn()
		l.run(l.config("waiting"), func(r Report) bool {
			return len(r.Clusters) > 0 && r.Clusters[0].State != nil && r.Clusters[0].State.ShutdownStage() == clusterstate.ShutdownReturning
		})
		l.farm.Node("cp-1").PowerOn()
		l.farm.Node("cp-2").PowerOn()
		require.Contains(t, display.Text(l.comes("power-cut", clusterstate.OperationCompleted).Message), "4 machines restarted and Ready, and 3 of 3 etcd members are healthy")
		l.await(func() bool { return core.SameMembers(members, l.observe("cp-2").Etcd.Members) }, "the same members as before")
		require.Empty(t, l.accepted("Reset"))
		l.acceptedOnceEach()
	})
}

func TestLong_HungKubelet_OnRealConnections(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 1, 1)
	l.run(l.config("bring-up"), allReady)
	l.simulator.Node("w-1").FreezeKubelet()
	l.run(l.config("frozen"), func(r Report) bool {
		return len(r.Clusters) == 1 && strings.Contains(statetest.Text(saysOf(r, "w-1").Message), "kubelet")
	})

	// lab.does would lengthen the time for which the machine must have failed.
	l.push("reboot", "ichor-override@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "reboot"))
	l.run(l.config("agent"), inPhase("reboot", clusterstate.OperationCompleted))
	require.Equal(t, map[string]int{"w-1": 1}, l.accepted("ServiceRestart"))
	require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
	l.promisesKept()
}

// TestLong_EtcdRepairs_OnRealEtcd fills etcd and removes a member, then repairs both with operations.
func TestLong_EtcdRepairs_OnRealEtcd(t *testing.T) {
	t.Parallel()
	l := newSimulatedLab(t, 3, 0)
	const file = "clusters/prod/cluster.yaml"
	text, _, _ := strings.Cut(string(l.fleet.files[file].Data), "  patches:")
	l.fleet.write(file, text+"  patches: {controlPlane: [{inline: {cluster: {etcd: {extraArgs: {quota-backend-bytes: '16000000'}}}}}]}\n")
	l.run(l.config("bring-up"), everywhere(l.source.Push(l.fleet.files)))
	node := func(machine, action string) string { return fleettest.NodeAction(machine, l.uuid(machine), action) }
	reports := func(writer, message string) {
		l.run(l.config(writer), func(r Report) bool {
			return len(r.Clusters) == 1 && strings.Contains(strings.Join(r.Problems(), "\n"), message)
		})
	}

	removed := l.memberOf("cp-1", "cp-3").ID
	l.call("cp-1", func(ctx context.Context, s gate.Session) error {
		if members, err := s.Members(ctx); err != nil || len(members) == 2 {
			return err
		}
		return s.RemoveMember(ctx, removed)
	})
	reports("removed", "one more failure loses quorum; to wipe")
	l.does("rejoin", node("cp-3", "etcd-rejoin")+"    confirm: cp-3\n", clusterstate.OperationCompleted)
	l.oneEtcdOf("cp-1", "cp-2", "cp-3")
	require.Equal(t, map[string]int{"cp-3": 1}, nonZero(l.accepted("Reset")))

	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + l.farm.Node("cp-1").Address() + ":2379"}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer client.Close()
	l.await(func() bool {
		for range 10 {
			if _, err := client.Put(t.Context(), "/filler", strings.Repeat("x", 200_000)); err != nil {
				return strings.Contains(err.Error(), "database space exceeded")
			}
		}
		return false
	}, "the NOSPACE alarm")
	reports("full", "etcd has a NOSPACE alarm")
	l.await(func() bool {
		deleted, err := client.Delete(t.Context(), "/filler")
		if err == nil {
			_, err = client.Compact(t.Context(), deleted.Header.Revision, clientv3.WithCompactPhysical())
		}
		return err == nil || strings.Contains(err.Error(), "has been compacted")
	}, "the compaction")
	for n, name := range l.controlPlanes() {
		l.does(fmt.Sprint("defrag-", n), node(name, "etcd-defrag"), clusterstate.OperationCompleted)
	}
	reports("defragmented", "run 'ichor etcd disarm ")
	l.does("disarm", node("cp-2", "etcd-disarm"), clusterstate.OperationCompleted)
	require.Equal(t, map[string]int{"cp-2": 1}, nonZero(l.accepted("EtcdAlarmDisarm")))
	l.await(func() bool { _, err := client.Put(t.Context(), "/filler", "x"); return err == nil }, "a write")
}

func nonZero(counts map[string]int) map[string]int {
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}
