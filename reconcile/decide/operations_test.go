package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/statetest"
)

func TestAnOperationWhoseCallIsNeverBegunPausesAndItsMachineTakesPodsAgain(t *testing.T) {
	d := decidetest.UpWithKubernetes(t)
	d.Operation(t, "reboot-w-1", "reboot", "w-1", map[string]string{})
	op := d.Without(t, 15, "reboot-w-1", core.ActReboot)
	require.Equal(t, clusterstate.OperationRunning, op.Phase, display.Text(op.Message))
	require.Equal(t, ops.StepRebooted, op.Step)
	op = d.Without(t, 20, "reboot-w-1", core.ActReboot)
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "the reboot call for w-1 could not be sent for 20m")
	require.Zero(t, op.Sent[string(core.ActReboot)])
	require.Nil(t, d.State.Lock)
	require.False(t, d.Model.Nodes["w-1"].Node.Unschedulable)
}

func TestARebootedMachineThatCannotBeUncordonedPausesItsOperation(t *testing.T) {
	d := decidetest.UpWithKubernetes(t)
	d.Operation(t, "reboot-w-1", "reboot", "w-1", map[string]string{})
	op := d.Without(t, 40, "reboot-w-1", core.ActUncordon)
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "kubectl uncordon w-1")
	require.Equal(t, 1, op.Sent[string(core.ActReboot)])
	require.True(t, d.Model.Nodes["w-1"].Node.Unschedulable)
	d.Without(t, 5, "reboot-w-1")
	require.False(t, d.Model.Nodes["w-1"].Node.Unschedulable, "it is lifted once that can be done")
}

func TestADrainOfANodeThatCannotBeCordonedEnds(t *testing.T) {
	d := decidetest.UpWithKubernetes(t)
	d.Operation(t, "reboot-w-1", "reboot", "w-1", map[string]string{})
	op := d.Without(t, 20, "reboot-w-1", core.ActCordon)
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "could not cordon w-1")
}

func TestAMachineOfWhichNobodyKnowsWhetherItTakesPodsIsNotTheOneThatTakesThem(t *testing.T) {
	for what, change := range map[string]func(*core.Seen){
		"whether it is cordoned is unknown":    func(seen *core.Seen) { seen.Unschedulable = fact.Unknown },
		"whether its Node is Ready is unknown": func(seen *core.Seen) { seen.NodeReady = fact.Unknown },
		"it is cordoned":                       func(seen *core.Seen) { seen.Unschedulable = fact.Yes },
		"it gives no answer":                   func(seen *core.Seen) { *seen = core.Seen{} },
	} {
		t.Run(what, func(t *testing.T) {
			d := decidetest.UpWithKubernetes(t)
			d.Overlay = map[string]func(*core.Seen){"w-2": change}
			d.Operation(t, "reboot-w-1", "reboot", "w-1", map[string]string{})
			op := d.Without(t, 10, "reboot-w-1")
			require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
			require.Contains(t, display.Text(op.Failure), "no other Ready machine can take the pods")
			require.False(t, d.Model.Nodes["w-1"].Node.Unschedulable)
		})
	}
}

// upWithTooMany is a cluster of four control planes and a worker, whose count is put to three once an operation on cp-1 has begun, at the
// moment at which the operation is so far.
func upWithTooMany(t *testing.T, action string, far func(*decidetest.Drive, *clusterstate.OperationState) bool) *decidetest.Drive {
	t.Helper()
	d := decidetest.NewDrive(decidetest.NewScripted(4, 1), 4)
	for range 200 {
		_, err := d.Pass()
		require.NoError(t, err)
		d.Model.Advance(2 * time.Second)
	}
	require.True(t, readout.Of(d.State.Ready).Status, "%+v", readout.Of(d.State.Ready))
	d.Model.WithKubernetes("3")
	d.Operation(t, action, action, "cp-1", map[string]string{})
	for range 50 {
		if far(d, decidetest.OperationNamed(d.State, action)) {
			d.Cluster.Object.Spec.ControlPlane.Count = 3
			return d
		}
		_, err := d.Pass()
		require.NoError(t, err)
	}
	t.Fatalf("it never came so far: %+v", decidetest.OperationNamed(d.State, action))
	return nil
}

func TestAnOperationThatDidNothingYetWaitsWithoutTheLockForTheRemovalThatEndsItsWait(t *testing.T) {
	for _, action := range []string{"reboot", "shutdown"} {
		for far, when := range map[string]func(*decidetest.Drive, *clusterstate.OperationState) bool{
			"it just started":                     func(*decidetest.Drive, *clusterstate.OperationState) bool { return true },
			"it is noted as the one that runs it": func(d *decidetest.Drive, op *clusterstate.OperationState) bool { return d.Begun[op.Digest] != "" },
		} {
			t.Run(action+", "+far, func(t *testing.T) {
				d := upWithTooMany(t, action, when)
				_, err := d.Pass()
				require.NoError(t, err)
				op := decidetest.OperationNamed(d.State, action)
				require.Equal(t, clusterstate.OperationPending, op.Phase, display.Text(op.Message))
				require.Nil(t, d.State.Lock)
				d.Operation(t, "remove", "remove", "cp-4", map[string]string{"confirm": "cp-4"})
				for range 200 {
					_, err := d.Pass()
					require.NoError(t, err)
					d.Model.Advance(5 * time.Second)
				}
				require.Equal(t, clusterstate.OperationCompleted, decidetest.OperationNamed(d.State, "remove").Phase, display.Text(decidetest.OperationNamed(d.State, "remove").Message))
				require.False(t, d.Model.Nodes["cp-1"].Node.Unschedulable)
			})
		}
	}
}

func TestAnOperationWhoseMachineIsBeingEmptiedPausesWhenEtcdKeepsTooManyMembers(t *testing.T) {
	d := upWithTooMany(t, "reboot", func(_ *decidetest.Drive, op *clusterstate.OperationState) bool {
		return op.Evacuation != nil && op.Evacuation.Cordoned
	})
	require.True(t, d.Model.Nodes["cp-1"].Node.Unschedulable)
	_, err := d.Pass()
	require.NoError(t, err)
	require.Equal(t, clusterstate.OperationRunning, decidetest.OperationNamed(d.State, "reboot").Phase, "a moment is waited")
	op := d.Without(t, 10, "reboot")
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "etcd has 4 members and count is 3")
	require.Zero(t, op.Sent[string(core.ActReboot)])
	require.Nil(t, d.State.Lock)
	require.False(t, d.Model.Nodes["cp-1"].Node.Unschedulable, "its cordon is lifted")
}

func TestARolledRebootThatDidNothingYetGivesTheLockBackWhileEtcdHasTooManyMembers(t *testing.T) {
	d := decidetest.NewDrive(decidetest.NewScripted(3, 1), 3)
	for range 200 {
		_, err := d.Pass()
		require.NoError(t, err)
		d.Model.Advance(2 * time.Second)
	}
	d.Model.WithKubernetes("1")
	d.Overlay = map[string]func(*core.Seen){"cp-1": func(seen *core.Seen) {
		seen.Config.NeedsReboot, seen.Config.Why = seen.Config.Active != seen.Config.Wanted, "machine.files"
	}}
	d.Wanted = "config-2"
	for range 50 {
		if plan := decide.Decide(d.Input()); statetest.Alone(plan.Next).Rollout != nil && statetest.Alone(plan.Next).Rollout.Phase == clusterstate.PhaseDrain {
			d.State = plan.Next
			break
		}
		_, err := d.Pass()
		require.NoError(t, err)
	}
	require.NotNil(t, d.State.Lock)
	require.Nil(t, statetest.Alone(d.State).Rollout.Evacuation, "Kubernetes wasn't looked at yet")
	d.Cluster.Object.Spec.ControlPlane.Count = 1
	plan := decide.Decide(d.Input())
	require.Nil(t, plan.Next.Lock)
	require.Nil(t, statetest.Alone(plan.Next).Rollout)
	require.Empty(t, plan.Actions)
	require.Equal(t, "RebootRequired", readout.Of(plan.Next.Machines["cp-1"].Ready).Reason)
	require.Contains(t, statetest.Message(plan.Next.Machines["cp-1"].Ready), "waiting to reboot cp-1 for a config change: etcd has 3 members and count is 1")
}

func TestARolledRebootThatCutsItsMachineOffStopsWithTheWayToItsConsole(t *testing.T) {
	d := decidetest.NewDrive(decidetest.NewScripted(1, 1), 1)
	d.Overlay = map[string]func(*core.Seen){"w-1": func(seen *core.Seen) { *seen = core.Seen{Observation: talos.Observation{Problem: "no route"}} }}
	in := d.Input()
	next := core.CloneState(d.State)
	next.Flights = statetest.RollingOut(&clusterstate.RolloutState{Machine: "w-1", Phase: clusterstate.PhaseReboot})
	intent := clusterstate.Intent{Action: string(core.ActReboot), Owner: clusterstate.OwnerRollout, Machine: "w-1", BootID: "boot-2", Digest: "new", Attempt: 1, Outcome: clusterstate.OutcomeOK, At: in.Now.Add(-in.Timing.Return)}
	converge.Resolver(intent)(&steps.Decision{In: &in, Next: next}, intent)
	require.Contains(t, display.Text(statetest.Alone(next).Rollout.Stopped), "check its console")
	require.NotContains(t, display.Text(statetest.Alone(next).Rollout.Stopped), "ichor node reboot", "no call reaches it")
}

func TestAnOperationThatWaitsWritesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		wait func(d *decidetest.Drive)
		says string
	}{
		"for its machine, which is paused": {func(d *decidetest.Drive) {
			d.Cluster.Machine("w-1").Metadata.Annotations = map[string]string{schema.AnnotationPaused: "someone works on it"}
		}, "someone works on it"},
		"for a clock that was set back": {func(d *decidetest.Drive) { d.State.Latest = d.Model.Now.Add(3*time.Hour + 10*time.Minute) }, "more than 3h behind"},
		"for one that is paused": {func(d *decidetest.Drive) {
			d.Operations.S.DoOperation("file", []string{"first", "reboot", "w-2"}, map[string]string{"by": "alice"})
			d.Operations.S.Forge("first", map[string]string{"phase": string(clusterstate.OperationPaused)})
			first := decidetest.OperationNamed(d.State, "first")
			first.Kind, first.Action, d.State.Lock = "node", schema.ActionReboot, nil
		}, "'ichor operation cancel first"},
	} {
		t.Run(name, func(t *testing.T) {
			d := decidetest.NewDrive(decidetest.NewScripted(3, 2), 3)
			for range 200 {
				_, err := d.Pass()
				require.NoError(t, err)
				d.Model.Advance(2 * time.Second)
			}
			s := &decidetest.Story{T: t, Drive: d}
			s.DoOperation("signer", []string{"alice"}, map[string]string{"namespaces": "ichor-operation@prod"})
			_, err := d.Pass()
			require.NoError(t, err)
			s.DoOperation("file", []string{"one", "reboot", "w-1"}, map[string]string{"by": "alice"})
			c.wait(d)
			for range 5 {
				_, err := d.Pass()
				require.NoError(t, err)
				d.Model.Advance(2 * time.Second)
			}
			if op := decidetest.OperationNamed(d.State, "one"); op != nil {
				require.Equal(t, clusterstate.OperationPending, op.Phase, display.Text(op.Message))
				require.Contains(t, display.Text(op.Message), c.says)
			} else {
				require.Contains(t, statetest.Message(d.State.Ready), c.says)
			}
			before := d.State
			for range 30 {
				_, err := d.Pass()
				require.NoError(t, err)
				d.Model.Advance(2 * time.Second)
				require.True(t, core.SameState(before, d.State), "a pass that changes nothing writes nothing")
			}
		})
	}
}

// leaving is a cluster of four control planes of which the last is being removed.
func leaving(t *testing.T) *decidetest.Drive {
	t.Helper()
	d := decidetest.NewDrive(decidetest.NewScripted(4, 0), 4)
	for range 300 {
		_, err := d.Pass()
		require.NoError(t, err)
		d.Model.Advance(2 * time.Second)
	}
	require.True(t, readout.Of(d.State.Ready).Status, "%+v", readout.Of(d.State.Ready))
	d.Cluster.Object.Spec.ControlPlane.Count = 3
	d.Model.WithKubernetes("0")
	d.Operation(t, "remove-cp-4", "remove", "cp-4", map[string]string{"confirm": "cp-4", "then": "reboot"})
	return d
}

var unhealthyEtcd = model.Fault{Method: "EtcdRemoveMemberByID", Kind: model.Fail, Code: codes.Unavailable, Text: "etcdserver: unhealthy cluster"}

func TestARemovalThatEtcdRefusesForMinutesIsAskedForUntilItIsDone(t *testing.T) {
	d := leaving(t)
	heal := d.Model.Nodes["cp-1"].Inject(unhealthyEtcd)
	op, writes := d.Passes(t, 9*time.Minute)
	require.Equal(t, clusterstate.OperationRunning, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Message), "etcdserver: unhealthy cluster; retrying at ")
	require.Equal(t, "etcdserver: unhealthy cluster", display.Text(op.Answer))
	require.Less(t, writes, 60, "not each of the 270 passes writes the state")
	heal()
	op, _ = d.Passes(t, 15*time.Minute)
	require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
	require.Empty(t, display.Text(op.Answer))
}

func TestARemovalThatEtcdRefusesForTooLongPausesWithItsLastWord(t *testing.T) {
	d := leaving(t)
	d.Model.Nodes["cp-1"].Inject(unhealthyEtcd)
	op, _ := d.Passes(t, 19*time.Minute)
	require.Equal(t, clusterstate.OperationRunning, op.Phase, display.Text(op.Message))
	op, _ = d.Passes(t, 3*time.Minute)
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Regexp(t, `etcd did not remove member [0-9a-f]+ \(cp-4\) after 20m0s and 1[01] requests: etcdserver: unhealthy cluster; check etcd, then resume this operation`, display.Text(op.Failure))
	require.Zero(t, d.Model.Accepted["reset-machine cp-4"])

	d.Resume(t, "remove-cp-4")
	op, _ = d.Passes(t, 10*time.Minute)
	require.Equal(t, clusterstate.OperationRunning, op.Phase, "a resume has all its time again: %s", display.Text(op.Message))
}

func TestANodeThatCannotBeDeletedIsAskedForUntilItsTimeIsUp(t *testing.T) {
	d := leaving(t)
	const problem = "the server is currently unable to handle the request"
	heal := d.Model.Nodes["cp-4"].Inject(model.Fault{Method: "DeleteNode", Kind: model.Fail, Text: problem})
	op, _ := d.Passes(t, 8*time.Minute)
	require.Equal(t, clusterstate.OperationRunning, op.Phase, display.Text(op.Message))
	require.Equal(t, ops.StepDelete, op.Step)
	op, _ = d.Passes(t, 12*time.Minute)
	require.Equal(t, clusterstate.OperationPaused, op.Phase, display.Text(op.Message))
	require.Contains(t, display.Text(op.Failure), "could not delete the Node of cp-4 after 10m0s")
	require.Contains(t, display.Text(op.Failure), problem)
	heal()
	d.Resume(t, "remove-cp-4")
	op, _ = d.Passes(t, 2*time.Minute)
	require.Equal(t, clusterstate.OperationCompleted, op.Phase, display.Text(op.Message))
}

// That no Node was found for a machine doesn't mean that it has none: where one may be its, nothing is taken down undrained, nor forgotten.
func TestAMachineWhoseNodeIsInDoubtIsNeitherTakenForEmptyNorForGone(t *testing.T) {
	s := decidetest.Restorable()
	look := func(nodes ...kube.Node) {
		s.In.Kubernetes = &core.KubernetesView{}
		core.MatchNodes(s.In.Kubernetes, s.In, nodes)
	}
	var kept *clusterstate.Evacuation
	stranger := kube.Node{Name: "cp-1", UID: "u", SystemUUID: "uuid of no machine here", Addresses: []string{"10.9.9.9"}, Ready: fact.Yes}
	look(stranger)
	require.Contains(t, display.Text(steps.Drain(s.In, "cp-1", "op-1", &kept).Stuck), "cannot drain cp-1: Node cp-1 matches the name of cp-1")
	require.Empty(t, display.Text(kept.Undrained))
	require.Contains(t, display.Text(s.Runs("cp-1")), "cannot tell whether it is still running")

	its := stranger
	its.Addresses = []string{"10.0.0.11"}
	look(its, kube.Node{Name: "other", UID: "o", Ready: fact.Yes}) // Without another node there is no drain.
	kept = nil
	require.Equal(t, core.ActCordon, steps.Drain(s.In, "cp-1", "op-1", &kept).Act.Kind)
	require.Contains(t, display.Text(s.Runs("cp-1")), "its Node is Ready")

	look()
	kept = nil
	require.Empty(t, steps.Drain(s.In, "cp-1", "op-1", &kept))
	require.Contains(t, display.Text(kept.Undrained), "has no Node in Kubernetes")
	require.Empty(t, display.Text(s.Runs("cp-1")))
}
