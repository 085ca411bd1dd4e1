package reconcile

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/test/support/crashmatrix"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
)

// killed is one operation whose agents are killed.
type killed struct {
	name string
	// script makes the machines, in the words of the transcripts; body is the operation, over a world that prepare made ready.
	script  string
	prepare func(*world)
	body    func(*world) string
	// meanwhile is what people do while it runs.
	meanwhile func(*world)
	// calls are those that the machines, and Kubernetes, must have taken once at the end of an undisturbed run.
	calls []string
	// pauses are the calls that the operation isn't sure of where its agent died with the intent written and the call not sent, and
	// unsure those of which it isn't sure either where they were taken and the answer is lost. It pauses then, and never asks by itself.
	pauses, unsure []core.ActionKind
	// again says that a resume may ask once more; else it is cancelled.
	again bool
}

func aboutNode(machine, action string, more ...string) func(*world) string {
	return func(w *world) string {
		body := fleettest.NodeAction(machine, w.model.Nodes[machine].UUID, action)
		for _, line := range more {
			body += "    " + line + "\n"
		}
		return body
	}
}

func aboutMachine(kind, machine, more string) func(*world) string {
	return func(w *world) string {
		return fmt.Sprintf("  kind: %s\n  %s:\n    machineRef:\n      name: %s\n      uuid: %s\n%s", kind, kind, machine, w.model.Nodes[machine].UUID, more)
	}
}

const (
	threeMachines = "machines 3 1\nrun\nkubernetes pods=2\n"
	ledByFirst    = "machines 3 1\nrun\nmachine cp-1 leader=yes\n"
	lostPast      = "machines 3 1\nrun until=bootstrap\nlose-state\nmachine cp-1 data=lost\nrun\n"
	beforeEtcd    = "machines 3 0\nrun until=first-config\nrun until=first-config\nrun until=first-config\ngit machine cp-1 pause=wait\ntick 2s\ntick 20s\npass\ngit machine cp-1 resume=yes\n"
	takenByOther  = "machines 1 1\nrun\nmachine w-1 owner=another\nmachine w-1 active=theirs persistent=theirs\nrun\n"
)

func everyOperation() []killed {
	return []killed{
		{name: "reboot", script: threeMachines, body: aboutNode("w-1", "reboot"), calls: []string{"reboot w-1"}},
		{name: "reboot of a control plane", script: threeMachines, body: aboutNode("cp-2", "reboot"), calls: []string{"reboot cp-2"}},
		{name: "shutdown", script: threeMachines, body: aboutNode("w-1", "shutdown"), meanwhile: powerOn("w-1"), calls: []string{"shutdown w-1"}},
		{name: "reboot without a drain", script: "machines 1 1 schedulable=no\nrun\nkubernetes\nmachine w-1 held=by_a_budget",
			body: aboutNode("w-1", "reboot", "skipDrain: true"), calls: []string{"reboot w-1"}},
		{name: "shutdown of a single node", script: "machines 1 0\nrun\nkubernetes", body: aboutNode("cp-1", "shutdown"), meanwhile: powerOn("cp-1"),
			calls: []string{"shutdown cp-1"}},
		{name: "remove of a worker", script: threeMachines, body: aboutNode("w-1", "remove", "confirm: w-1"), calls: []string{"reset-machine w-1", "delete-node w-1"}},
		{name: "remove of a control plane", script: "machines 4 0\nrun\nkubernetes pods=2\ncount 3", body: aboutNode("cp-4", "remove", "confirm: cp-4"),
			calls: []string{"remove-member cp-4", "reset-machine cp-4", "delete-node cp-4"}},
		{name: "remove of a control plane before the bootstrap", script: beforeEtcd + "kubernetes pods=2\ncount 1", body: aboutNode("cp-3", "remove", "confirm: cp-3"),
			calls: []string{"bootstrap cp-1", "remove-member cp-3", "reset-machine cp-3", "delete-node cp-3"}},
		{name: "remove of one that is gone before the bootstrap", script: beforeEtcd + "machine cp-3 power=off", body: aboutNode("cp-3", "remove", "confirm: cp-3", "gone: true")},
		{name: "restart-service", script: threeMachines, body: aboutNode("w-1", "restart-service", "service: kubelet"), calls: []string{"restart-service w-1"}, again: true},
		{name: "etcd-defrag", script: ledByFirst, body: aboutNode("cp-2", "etcd-defrag"), calls: []string{"defragment cp-2"},
			pauses: []core.ActionKind{core.ActDefragment}, unsure: []core.ActionKind{core.ActDefragment}, again: true},
		{name: "etcd-forfeit-leadership", script: ledByFirst, body: aboutNode("cp-1", "etcd-forfeit-leadership"), calls: []string{"forfeit-leadership cp-1"}},
		{name: "etcd-disarm", script: ledByFirst + "machine cp-2 alarm=NOSPACE", body: aboutNode("cp-1", "etcd-disarm"), calls: []string{"disarm-alarms cp-1"},
			pauses: []core.ActionKind{core.ActDisarm}, again: true},
		{name: "etcd-rejoin", script: threeMachines + "machine cp-3 member=removed\npass", body: aboutNode("cp-3", "etcd-rejoin", "confirm: cp-3"),
			calls: []string{"reset-ephemeral cp-3"}, pauses: []core.ActionKind{core.ActReset}},
		{name: "etcd-rejoin of a corrupt member", script: threeMachines + "machine cp-3 alarm=CORRUPT\npass", body: aboutNode("cp-3", "etcd-rejoin", "confirm: cp-3"),
			calls: []string{"remove-member cp-3", "reset-ephemeral cp-3"}, pauses: []core.ActionKind{core.ActReset}},
		{name: "etcd-rejoin of a damaged member", script: threeMachines + "machine cp-3 data=damaged\nrun", body: aboutNode("cp-3", "etcd-rejoin", "confirm: cp-3"),
			calls: []string{"remove-member cp-3", "reset-ephemeral cp-3"}, pauses: []core.ActionKind{core.ActReset}},
		{name: "reclaim of a data disk", script: threeMachines + "disks w-1 add=data", body: reclaims("w-1", "/dev/sdb"), calls: []string{"wipe-disks w-1"},
			pauses: []core.ActionKind{core.ActWipeDisks}},
		{name: "reclaim in maintenance mode", script: oldInstallation, body: reclaims("w-2"), calls: []string{"wipe-disks w-2"}, pauses: []core.ActionKind{core.ActWipeDisks}},
		{name: "reclaim of a removed machine", script: removedAndBack, prepare: forgetOperations, body: reclaims("cp-3"), calls: []string{"reset-machine cp-3", "delete-node cp-3"},
			pauses: []core.ActionKind{core.ActResetMachine}},
		{name: "adopt", script: takenByOther, body: aboutMachine("adopt", "w-1", "")},
		{name: "adopt-cluster", script: takenByOther, body: func(w *world) string { return decidetest.AdoptClusterBody(w.story.Drive.Cluster.Machines) }},
		{name: "bootstrap", script: lostPast, body: aboutMachine("bootstrap", "cp-1", "    confirm: prod\n"), calls: []string{"bootstrap cp-1"}},
		{name: "etcd-backup", script: "machines 1 0\nrun\ngit backup hourly", body: func(*world) string {
			return "  kind: etcd-backup\n  etcdBackup:\n    backupRef:\n      name: hourly\n"
		}, again: true},
		{name: "resume", script: threeMachines + "machine w-1 drops=yes", prepare: dropsAReboot, body: func(w *world) string {
			op := decidetest.OperationNamed(w.state(), "reboot-w-1")
			return fmt.Sprintf("  kind: resume\n  resume:\n    operation: %s\n    digest: %s\n    pause: %d\n", op.Name, op.Digest, op.Pause)
		}, calls: []string{}},
	}
}

func powerOn(name string) func(*world) {
	return func(w *world) {
		if op := decidetest.OperationNamed(w.state(), "asked"); op != nil && op.Phase == clusterstate.OperationShutDown && !w.model.Nodes[name].Powered {
			w.model.Nodes[name].BootUp()
		}
	}
}

// dropsAReboot leaves a reboot paused that its machine answered with OK and dropped; somebody boots the machine then.
func dropsAReboot(w *world) {
	w.sign("reboot-w-1", aboutNode("w-1", "reboot")(w))
	w.live(nil, func(s *clusterstate.State) bool {
		op := decidetest.OperationNamed(s, "reboot-w-1")
		return op != nil && op.Phase == clusterstate.OperationPaused && w.quiet(s)
	})
	w.model.Nodes["w-1"].ClearFaults()
	w.model.Nodes["w-1"].BootUp()
	w.model.Advance(aTurn)
	clear(w.model.Accepted)
}

// begin makes the world of an operation, up to its file in Git.
func (k killed) begin(t *testing.T, m *mortals) *world {
	t.Helper()
	w := m.newWorld(t, k.script)
	if k.prepare != nil {
		k.prepare(w)
	}
	w.sign("asked", k.body(w))
	return w
}

// settled says whether all operations have come to an end or a pause, and nothing is left behind.
func (k killed) settled(w *world) func(*clusterstate.State) bool {
	return func(s *clusterstate.State) bool {
		if k.meanwhile != nil {
			k.meanwhile(w)
		}
		if len(s.Operations) < len(w.files) || !w.quiet(s) {
			return false
		}
		return !slices.ContainsFunc(s.Operations, func(op *clusterstate.OperationState) bool {
			return !op.Phase.Over() && op.Phase != clusterstate.OperationPaused
		})
	}
}

// TestAnAgentKilledAnywhereInAnyOperation kills an agent at each write of the state, at the object that is made once, and at each call to a
// machine or to Kubernetes, before its effect and after it; the next agent ends it. The points are those of a run that nobody disturbs; an
// ordinary run takes a sample of them. Then two agents are killed, at points drawn by lot.
func TestAnAgentKilledAnywhereInAnyOperation(t *testing.T) {
	t.Parallel()
	m := newMortals(t)
	for _, k := range everyOperation() {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			points := k.undisturbed(t, m)
			count := crashmatrix.Of(t, k.name, crashmatrix.Modelled)
			var must []int
			for n, point := range points {
				if strings.HasPrefix(point, "after state Intent ") {
					must = append(must, n, n+1)
				}
			}
			count.Each(t, len(points), 16, 5, must, func(t *testing.T, n int) {
				if k.kill(t, m, []int{n}) {
					count.NeededSignature()
				}
			})
			random, pairs := count.Random(5), 4
			if crashmatrix.Full() {
				pairs = 25
			}
			count.Killed(0, 2*pairs)
			for range pairs {
				k.kill(t, m, []int{random.IntN(len(points)), random.IntN(len(points))})
			}
		})
	}
}

// undisturbed gives the points that a run meets which nobody disturbs.
func (k killed) undisturbed(t *testing.T, m *mortals) []string {
	t.Helper()
	w := k.begin(t, m)
	var points []string
	w.live(func(point string) bool { points = append(points, point); return false }, k.settled(w))
	k.completed(t, w)
	for _, call := range k.calls {
		require.Equal(t, 1, w.model.Accepted[call], "%s: %v", call, w.model.Accepted)
	}
	for _, must := range []string{"before begin asked", "after begin asked", "after state OperationAccepted", "OperationCompleted"} {
		require.Contains(t, strings.Join(points, "\n"), must)
	}
	return points
}

// kill lets one agent after another die at its point of that number, and the last one end it. It reports whether that took a signature.
func (k killed) kill(t *testing.T, m *mortals, deaths []int) (signed bool) {
	t.Helper()
	w := k.begin(t, m)
	paused, where := false, ""
	for _, death := range deaths {
		n := -1
		died, at := w.live(func(string) bool { n++; return n == death }, k.settled(w))
		if died {
			where += at + "; "
			paused = paused || k.doubts(w)
		}
	}
	w.live(nil, k.settled(w))
	op := decidetest.OperationNamed(w.state(), "asked")
	if !paused {
		require.Equal(t, clusterstate.OperationCompleted, op.Phase, "killed %s: %s", where, display.Text(op.Message))
	} else {
		require.Equal(t, clusterstate.OperationPaused, op.Phase, "killed %s: %s", where, display.Text(op.Message))
		require.NotEmpty(t, display.Text(op.Failure), "killed %s", where)
		k.goOn(t, w, op)
	}
	k.completed(t, w)
	if t.Failed() {
		t.Fatalf("killed %s", where)
	}
	return paused
}

// doubts says whether the agent that just died left something of which nobody can tell whether it was done.
func (k killed) doubts(w *world) bool {
	s := w.state()
	if k.name == "etcd-backup" {
		b := s.Backups["hourly"]
		return b != nil && b.Request != nil && !b.Request.Started.IsZero() && b.Request.Done.IsZero()
	}
	if s.LoneIntent() == nil || s.LoneIntent().Outcome != "" {
		return false
	}
	kind := core.ActionKind(s.LoneIntent().Action)
	if w.model.Accepted[s.LoneIntent().Action+" "+s.LoneIntent().Machine] == 0 {
		return slices.Contains(k.pauses, kind) || core.Repeats(s, s.LoneIntent().Machine, kind, s.LoneIntent().BootID) // A call is repeated only once.
	}
	return slices.Contains(k.unsure, kind)
}

// goOn is what a person does about a pause.
func (k killed) goOn(t *testing.T, w *world, op *clusterstate.OperationState) {
	t.Helper()
	if !k.again {
		w.sign("away-with-it", fmt.Sprintf("  kind: cancel\n  cancel:\n    operation: %s\n    digest: %s\n", op.Name, op.Digest))
	} else {
		w.sign("go-on", fmt.Sprintf("  kind: resume\n  resume:\n    operation: %s\n    digest: %s\n    pause: %d\n", op.Name, op.Digest, op.Pause))
	}
	w.live(nil, k.settled(w))
}

// completed is what each run ends with.
func (k killed) completed(t *testing.T, w *world) {
	t.Helper()
	state := w.state()
	resumed := 0
	for _, op := range state.Operations {
		if op.Name == "go-on" {
			resumed = 1
		}
		require.True(t, op.Phase == clusterstate.OperationCompleted || op.Phase == clusterstate.OperationCancelled && decidetest.OperationNamed(state, "away-with-it") != nil,
			"%s is %s: %s", op.Name, op.Phase, display.Text(op.Message))
	}
	for call, count := range w.model.Accepted {
		kind := core.ActionKind(strings.Fields(call)[0])
		switch {
		case core.Idempotent(kind): // is made again as often as need be
		case slices.Contains(k.unsure, kind):
			require.LessOrEqual(t, count, 1+resumed, call)
		default:
			require.Equal(t, 1, count, call)
		}
	}
	require.LessOrEqual(t, w.snapshots, 1+resumed)
	require.Empty(t, w.cordoned())
	require.Nil(t, state.Lock)
	require.Nil(t, state.LoneIntent())
	keys := 0
	require.NoError(t, w.store.List(t.Context(), "prod/audit/once/", "", func(objectstore.ObjectInfo) error { keys++; return nil }))
	require.Equal(t, len(w.files), keys, "one object for each operation that was begun")
	audit, err := statefile.VerifyAudit(t.Context(), w.store, fleettest.Sealer(w.bundle), "prod")
	require.NoError(t, err)
	acceptedOnce(t, audit.Events)
}

// rolledReboot is a worker on which a stored change waits for a boot.
const rolledReboot = threeMachines + `machine w-1 reboot-because=machine.files
	machine cp-1 active=config-2 persistent=config-2
	machine cp-2 active=config-2 persistent=config-2
	machine cp-3 active=config-2 persistent=config-2
	machine w-1 persistent=config-2
	git config config-2`

// TestAnAgentKilledAnywhereInARolledReboot kills an agent at each point of a reboot that Ichor decides on by itself, for a changed config.
func TestAnAgentKilledAnywhereInARolledReboot(t *testing.T) {
	t.Parallel()
	m := newMortals(t)
	over := func(w *world) func(*clusterstate.State) bool {
		return func(s *clusterstate.State) bool {
			ended := statetest.Alone(s).Rollout == nil && w.model.Nodes["w-1"].Observe().ActiveDigest == "config-2"
			return w.quiet(s) && (ended || statetest.Alone(s).Rollout != nil && statetest.Alone(s).Rollout.Stopped != diag.None)
		}
	}
	w := m.newWorld(t, rolledReboot)
	var points []string
	w.live(func(point string) bool { points = append(points, point); return false }, over(w))
	require.Nil(t, statetest.Alone(w.state()).Rollout)
	require.Subset(t, points, []string{"after Cordon w-1", "after state Intent reboot w-1", "after Reboot w-1", "after Uncordon w-1"})
	crashmatrix.Of(t, "reboot for a changed config", crashmatrix.Modelled).Each(t, len(points), 24, 5, nil, func(t *testing.T, n int) {
		w := m.newWorld(t, rolledReboot)
		n0 := -1
		died, at := w.live(func(string) bool { n0++; return n0 == n }, over(w))
		require.True(t, died)
		require.Equal(t, points[n], at)
		w.live(nil, over(w))
		require.Nil(t, statetest.Alone(w.state()).Rollout, "killed %s", at)
		require.Equal(t, 1, w.model.Accepted["reboot w-1"], "killed %s", at)
	})
}

// TestAnIntentOfWhichOnlyTheAcknowledgementIsLostIsTakenBack: the write of an intent arrives, the answer doesn't, and neither does the next read. The
// call is not made then, and the agent knows that and says so: the operation goes on without a pause, and its machine takes each call once.
func TestAnIntentOfWhichOnlyTheAcknowledgementIsLostIsTakenBack(t *testing.T) {
	t.Parallel()
	m := newMortals(t)
	for _, k := range everyOperation() {
		t.Run(k.name, func(t *testing.T) {
			t.Parallel()
			intents := 0
			for _, point := range k.undisturbed(t, m) {
				if strings.HasPrefix(point, "after state Intent ") {
					intents++
				}
			}
			for lost := range intents {
				w := k.begin(t, m)
				n, where := -1, ""
				w.unheard = func(write string) bool {
					if strings.HasPrefix(write, "state Intent ") {
						if n++; n == lost {
							where = write
							return true
						}
					}
					return false
				}
				w.live(nil, k.settled(w))
				require.NotEmpty(t, where)
				op := decidetest.OperationNamed(w.state(), "asked")
				require.Equal(t, clusterstate.OperationCompleted, op.Phase, "%s: %s %s", where, display.Text(op.Message), display.Text(op.Failure))
				k.completed(t, w)
				for _, call := range k.calls {
					require.Equal(t, 1, w.model.Accepted[call], "%s: %v", where, w.model.Accepted)
				}
			}
		})
	}
}

// TestAShutdownThatNobodySawIsNoSuccess: the agent dies over a call that it had not made, and the machine loses its power before the next one looks.
func TestAShutdownThatNobodySawIsNoSuccess(t *testing.T) {
	m := newMortals(t)
	k := killed{name: "shutdown", script: threeMachines, body: aboutNode("w-1", "shutdown")}
	w := k.begin(t, m)
	died, _ := w.live(func(point string) bool { return strings.HasPrefix(point, "after state Intent shutdown") }, k.settled(w))
	require.True(t, died)
	w.model.Nodes["w-1"].BootUp()
	w.model.Advance(aTurn)
	w.live(nil, k.settled(w))
	op := decidetest.OperationNamed(w.state(), "asked")
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "the shutdown request may not have reached it")
	require.Zero(t, w.model.Accepted["shutdown w-1"])
}

// acceptedOnce is what every operation must end with: it was accepted, begun and ended once.
func acceptedOnce(t testing.TB, events []statefile.Event) {
	t.Helper()
	counts := map[string]map[string]int{}
	for _, e := range events {
		if e.Operation != "" {
			if counts[e.Operation] == nil {
				counts[e.Operation] = map[string]int{}
			}
			counts[e.Operation][e.Action]++
		}
	}
	require.NotEmpty(t, counts)
	for digest, actions := range counts {
		require.Equal(t, 1, actions["OperationAccepted"], "%s: %v", digest, actions)
		require.Equal(t, 1, actions["OperationStarted"], "%s: %v", digest, actions)
		require.Equal(t, 1, actions["OperationCompleted"]+actions["OperationCancelled"], "%s: %v", digest, actions)
		// A process that died kept its call's outcome from being written: what became of it was looked for and resolved.
		require.LessOrEqual(t, actions["Intent"], max(actions["Outcome"]+1, actions["Resolved"]), "%s: %v", digest, actions)
	}
}
