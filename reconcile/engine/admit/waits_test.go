package admit_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/test/support/statetest"
)

func waitingCluster(healthy bool) *steps.Decision {
	s := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"w-1": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "ChangePending"})}}}
	statetest.SetReason(&s.Ready, "MachinesNotReady")
	return &steps.Decision{In: &core.Input{State: s}, Next: s, Etcd: core.EtcdView{Known: healthy}}
}

// stalls reports whether the waits become a problem with a remedy within the limit of all waits.
func stalls(waits core.Waits) bool {
	s := waitingCluster(true).Next
	var watch status.StallWatch
	for passed := time.Duration(0); passed <= reason.WaitLimit; passed += time.Minute {
		watch.Mark(s, core.Plan{Next: s, Waits: waits}, status.LimitsOf(core.DefaultTiming(), waits), time.Unix(0, 0).Add(passed))
	}
	stalled := readout.Find(s.Machines["w-1"], "Stalled")
	return stalled != nil && len(stalled.Message.Remedies()) > 0
}

func hasHarmlessExit(m diag.Message) bool {
	return slices.ContainsFunc(m.Remedies(), func(r remedy.Remedy) bool {
		return !r.Runs("ichor", "node") && !r.Runs("ichor", "restore") && !r.Runs("talosctl")
	})
}

func TestEveryWait_HasALimitOrAnExit(t *testing.T) {
	for _, healthy := range []bool{true, false} {
		for _, outcome := range []admit.Outcome{admit.Wait, admit.Stop} {
			for rule, waits := range admit.WaitsOfRules(waitingCluster(healthy), "w-1", outcome) {
				require.Len(t, waits.Steps, 1, "rule %d", rule)
				switch wait := waits.Steps[0]; wait.EndedBy {
				case core.Person:
					require.True(t, hasHarmlessExit(wait.Message), "rule %d needs a row in exitOf", rule)
				case core.OwnWork, core.Time, core.Recovery:
					require.True(t, stalls(waits), "rule %d can wait for ever", rule)
				default:
					require.Failf(t, "nobody ends the wait", "rule %d needs a case in endedBy", rule)
				}
			}
		}
	}
	for _, kind := range schema.OperationTypes() {
		for _, sent := range []map[string]int{nil, {string(core.ActReboot): 1}} {
			d := waitingCluster(true)
			op := &clusterstate.OperationState{Name: "op-1", Kind: string(kind.Kind), Action: kind.Action, Sent: sent, Marked: sent != nil}
			d.Next.Operations = []*clusterstate.OperationState{op}
			ops.Pause(d, op, diag.New("the cause"))
			ends := slices.ContainsFunc(op.Message.Remedies(), func(r remedy.Remedy) bool { return r.Runs("ichor", "operation", "resume", "op-1") })
			require.True(t, ends && hasHarmlessExit(op.Message), "a paused %s %s: %s", kind.Kind, kind.Action, display.Text(op.Message))
		}
	}
}
