package gate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/support/statetest"
)

func TestRefuse_ConfigForASecondMachine(t *testing.T) {
	stagedOnOther := func(a *Attempt) { a.State.Machines["cp-1"].StagedDigest = "new" }
	for name, c := range map[string]struct {
		kind    core.ActionKind
		arrange func(*Attempt)
		refusal string
	}{
		"the first machine":     {core.ActStage, func(*Attempt) {}, ""},
		"staged on another":     {core.ActStage, stagedOnOther, "cp-1 has an untested config"},
		"staged on a worker":    {core.ActStage, func(a *Attempt) { a.State.Machines["w-1"].StagedDigest = "new" }, ""},
		"a repair":              {core.ActStage, func(a *Attempt) { stagedOnOther(a); a.Action.Repair = true }, ""},
		"a proved change":       {core.ActStage, func(a *Attempt) { stagedOnOther(a); a.State.Proved = map[string]int{"config:a": 1} }, ""},
		"another proved change": {core.ActStage, func(a *Attempt) { stagedOnOther(a); a.State.Proved = map[string]int{"config:b": 1} }, "cp-1 has an untested config"},
		"a stopped rollout": {core.ActTry, func(a *Attempt) {
			a.State.Flights = statetest.RollingOut(&clusterstate.RolloutState{Machine: "w-1", Stopped: diag.New("it is not healthy")})
		}, "has failed on w-1"},
		"its own rollback": {core.ActStage, func(a *Attempt) {
			a.State.Flights = []clusterstate.Flight{{Rollback: &clusterstate.Rollback{Machine: "cp-1"}}, {Rollback: &clusterstate.Rollback{Machine: "cp-2"}}}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := allowed(c.kind)
			a.Action.Change, a.State.Machines = "config:a", map[string]*clusterstate.MachineState{}
			for machine, role := range map[string]string{"cp-1": "controlplane", "cp-2": "controlplane", "w-1": "worker"} {
				m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: machine}}
				m.Spec.Approved = true
				a.Machines, a.State.Machines[machine] = append(a.Machines, m), &clusterstate.MachineState{Role: role}
			}
			c.arrange(&a)
			requireRefusal(t, a, c.refusal)
		})
	}
}

func TestRefuse_RebootWithoutADrain(t *testing.T) {
	for name, c := range map[string]struct {
		drain   *clusterstate.Evacuation
		refusal string
	}{
		"no drain":          {nil, "it is not drained"},
		"still draining":    {&clusterstate.Evacuation{Cordoned: true}, "it is not drained"},
		"uncordoned since":  {&clusterstate.Evacuation{Cordoned: true, Drained: true, Lifted: true}, "it is not drained"},
		"drained":           {&clusterstate.Evacuation{Cordoned: true, Drained: true}, ""},
		"cordoned by hand":  {&clusterstate.Evacuation{Drained: true, Lifted: true}, ""},
		"skipped by policy": {&clusterstate.Evacuation{Skipped: diag.New("no other node could take its pods"), Lifted: true}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			a := allowed(core.ActReboot)
			a.Action.Lock = core.LockRollout
			for _, key := range neededFacts(a.Action) {
				a.Action.Facts[key], a.Facts[key] = "absent", "absent"
			}
			a.State.Flights = statetest.RollingOut(&clusterstate.RolloutState{Machine: "cp-2", Phase: clusterstate.PhaseDrain, Evacuation: c.drain})
			requireRefusal(t, a, c.refusal)
		})
	}
}

func requireRefusal(t *testing.T, a Attempt, refusal string) {
	t.Helper()
	if err := Refuse(a); refusal == "" {
		require.NoError(t, err)
	} else {
		require.ErrorContains(t, err, refusal)
	}
}
