package reconcile

import (
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"ichor.maesh.dev/internal/testing/model"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/statefile"
)

// leaving is a cluster of four control planes of which the last is being removed.
func leaving(t *testing.T) *drive {
	t.Helper()
	d := newDrive(newModel(4, 0), 4)
	for range 300 {
		_, err := d.pass()
		require.NoError(t, err)
		d.model.tick(2 * time.Second)
	}
	require.True(t, d.state.Ready.Status, "%+v", d.state.Ready)
	d.cluster.Object.Spec.ControlPlane.Count = 3
	d.model.withKubernetes("0")
	d.operation(t, "remove-cp-4", "remove", "cp-4", map[string]string{"confirm": "cp-4", "then": "reboot"})
	return d
}

// passes passes for so long, a pass every two seconds, and gives the operation and how many passes changed the state.
func (d *drive) passes(t *testing.T, long time.Duration) (op *statefile.OperationState, writes int) {
	t.Helper()
	for until := d.model.now.Add(long); d.model.now.Before(until); {
		before := core.CloneState(d.state)
		_, err := d.pass()
		require.NoError(t, err)
		after := core.CloneState(d.state)
		before.Latest, after.Latest = time.Time{}, time.Time{}
		if !reflect.DeepEqual(before, after) {
			writes++
		}
		d.model.tick(2 * time.Second)
	}
	return operationNamed(d.state, "remove-cp-4"), writes
}

var unhealthyEtcd = model.Fault{Method: "EtcdRemoveMemberByID", Kind: model.Fail, Code: codes.Unavailable, Text: "etcdserver: unhealthy cluster"}

func TestARemovalThatEtcdRefusesForMinutesIsAskedForUntilItIsDone(t *testing.T) {
	d := leaving(t)
	heal := d.model.nodes["cp-1"].Inject(unhealthyEtcd)
	op, writes := d.passes(t, 9*time.Minute)
	require.Equal(t, statefile.OperationRunning, op.Phase, op.Message)
	require.Contains(t, op.Message, "etcdserver: unhealthy cluster; retrying at ")
	require.Equal(t, "etcdserver: unhealthy cluster", op.Answer)
	require.Less(t, writes, 60, "not each of the 270 passes writes the state")
	heal()
	op, _ = d.passes(t, 15*time.Minute)
	require.Equal(t, statefile.OperationCompleted, op.Phase, op.Message)
	require.Empty(t, op.Answer)
}

func TestARemovalThatEtcdRefusesForTooLongPausesWithItsLastWord(t *testing.T) {
	d := leaving(t)
	d.model.nodes["cp-1"].Inject(unhealthyEtcd)
	op, _ := d.passes(t, 19*time.Minute)
	require.Equal(t, statefile.OperationRunning, op.Phase, op.Message)
	op, _ = d.passes(t, 3*time.Minute)
	require.Equal(t, statefile.OperationPaused, op.Phase, op.Message)
	require.Regexp(t, `etcd did not remove member [0-9a-f]+ \(cp-4\) after 20m0s and 1[01] requests: etcdserver: unhealthy cluster; check etcd and resume this operation`, op.FailureReason)
	require.Zero(t, d.model.accepted["reset-machine cp-4"])

	d.resume(t, "remove-cp-4")
	op, _ = d.passes(t, 10*time.Minute)
	require.Equal(t, statefile.OperationRunning, op.Phase, "a resume has all its time again: %s", op.Message)
}

func TestANodeThatCannotBeDeletedIsAskedForUntilItsTimeIsUp(t *testing.T) {
	d := leaving(t)
	const problem = "the server is currently unable to handle the request"
	heal := d.model.nodes["cp-4"].Inject(model.Fault{Method: "DeleteNode", Kind: model.Fail, Text: problem})
	op, _ := d.passes(t, 8*time.Minute)
	require.Equal(t, statefile.OperationRunning, op.Phase, op.Message)
	require.Equal(t, ops.StepDelete, op.Step)
	op, _ = d.passes(t, 12*time.Minute)
	require.Equal(t, statefile.OperationPaused, op.Phase, op.Message)
	require.Contains(t, op.FailureReason, "could not delete the Node of cp-4 after 10m0s")
	require.Contains(t, op.FailureReason, problem)
	heal()
	d.resume(t, "remove-cp-4")
	op, _ = d.passes(t, 2*time.Minute)
	require.Equal(t, statefile.OperationCompleted, op.Phase, op.Message)
}
