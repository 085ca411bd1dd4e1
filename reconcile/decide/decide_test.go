package decide_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/verdicts"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/model"
	"ichor.maesh.dev/test/support/decidetest"
	"ichor.maesh.dev/test/support/statetest"
)

func TestThreeControlPlanesAndAWorkerComeUpFromNothing(t *testing.T) {
	m := decidetest.NewScripted(3, 1)
	d := decidetest.NewDrive(m, 3)
	for range 200 {
		_, err := d.Pass()
		require.NoError(t, err)
		m.Advance(2 * time.Second)
		if readout.Of(d.State.Ready).Status {
			break
		}
	}
	require.True(t, readout.Of(d.State.Ready).Status, "%+v\n%v", readout.Of(d.State.Ready), d.Log)
	require.Equal(t, 1, len(m.Etcds))
	require.Len(t, m.Etcds[0].Members, 3)
	require.Equal(t, clusterstate.OriginNew, d.State.Origin)
	require.Equal(t, []string{
		"first-config cp-1 where mode=maintenance", "first-config cp-2 where mode=maintenance", "first-config cp-3 where mode=maintenance",
		"first-config w-1 where mode=maintenance", "bootstrap cp-1 where data=absent",
	}, d.Log)

	before := d.State
	_, err := d.Pass()
	require.NoError(t, err)
	require.True(t, core.SameState(before, d.State), "a pass that finds nothing new leaves the state as it is")
}

func TestARemovedMachineThatRunsAgainIsSaidAndNotTouched(t *testing.T) {
	m := decidetest.NewScripted(1, 1)
	d := decidetest.NewDrive(m, 1)
	for range 200 {
		_, err := d.Pass()
		require.NoError(t, err)
		m.Advance(2 * time.Second)
		if readout.Of(d.State.Ready).Status {
			break
		}
	}
	require.True(t, readout.Of(d.State.Ready).Status, "%+v\n%v", readout.Of(d.State.Ready), d.Log)
	done := len(d.Log)
	d.State = core.CloneState(d.State)
	d.State.Machines["w-1"].Removed = true
	for range 20 {
		_, err := d.Pass()
		require.NoError(t, err)
		m.Advance(2 * time.Second)
	}
	require.Equal(t, "RemovedAndBack", readout.Of(d.State.Machines["w-1"].Ready).Reason, "%+v", readout.Of(d.State.Machines["w-1"].Ready))
	require.Contains(t, statetest.Message(d.State.Machines["w-1"].Ready), "'ichor node reclaim w-1 --cluster prod'")
	require.Len(t, d.Log, done, "nothing is done to it: %v", d.Log)
}

// reused is a cluster of three control planes, with the host names that Talos makes up, in which cp-3 is another machine from now on. Git had no
// cp-3 in between only if so much was seen.
type reused struct {
	*decidetest.Drive
	first, second *model.Machine
}

func reuse(t *testing.T, address string, between bool, spoil func(first *model.Machine, memory *clusterstate.MachineState)) reused {
	m := decidetest.NewScripted(3, 0)
	for name, node := range m.Nodes {
		node.Hostname = "talos-" + name
	}
	r := reused{Drive: decidetest.NewDrive(m, 3), first: m.Nodes["cp-3"]}
	r.follow(t, 100, false)
	require.True(t, readout.Of(r.State.Ready).Status, "%+v\n%v", readout.Of(r.State.Ready), r.Log)
	spoil(r.first, r.State.Machines["cp-3"])
	delete(m.Nodes, "cp-3")
	m.Nodes["first"] = r.first
	if between {
		r.declare()
		r.follow(t, 20, false)
	}
	r.second = m.AddMachine("cp-3", address, schema.RoleControlPlane)
	r.second.Hostname, r.second.UUID = "talos-second", "4c4c4544-0000-4000-8000-0000000000ff"
	r.Log = nil
	r.declare()
	r.Cluster.Machine("cp-3").Spec.ApprovalDecision.At = m.Now
	return r
}

// declare has Git want all but the first machine.
func (r reused) declare() {
	delete(r.Model.Nodes, "first")
	r.Cluster = r.Model.Desired(3)
	r.Model.Nodes["first"] = r.first
}

// follow lets time pass; the etcd of the second machine begins to join only when it may.
func (r reused) follow(t *testing.T, passes int, joins bool) {
	t.Helper()
	for range passes {
		_, err := r.Pass()
		require.NoError(t, err)
		if r.second != nil && !joins && r.second.Service == "Preparing" {
			r.second.Service = "Waiting"
		}
		r.Model.Advance(2 * time.Second)
	}
}

// members are those of the etcd members.
func (r reused) members() (names []string) {
	for _, member := range r.Model.Etcds[0].Members {
		names = append(names, member.Name)
	}
	return names
}

// TestTheNextMachineOfANameBringsNothingOfTheFirst: a machine goes from Git, and another one gets its name.
func TestTheNextMachineOfANameBringsNothingOfTheFirst(t *testing.T) {
	runsOn := func(*model.Machine, *clusterstate.MachineState) {}
	for _, between := range []bool{true, false} {
		for name, test := range map[string]struct {
			address string
			spoil   func(first *model.Machine, memory *clusterstate.MachineState)
			// log is what is done, aside whether the first one is remembered.
			log   []string
			aside bool
		}{
			"the first one was not removed and is a healthy member": {"10.0.0.99", runsOn, []string{"first-config cp-3"}, true},
			"the first one is dead, and the next one has its address": {"10.0.0.13", func(first *model.Machine, _ *clusterstate.MachineState) { first.Powered = false },
				[]string{"first-config cp-3", "remove-member cp-3 via cp-1 member 102"}, true},
			"the first one was removed": {"10.0.0.99", func(first *model.Machine, memory *clusterstate.MachineState) {
				memory.Removed, memory.MemberID, first.Powered = true, "", false
				first.Etcd.Remove(first.Member)
			}, []string{"first-config cp-3"}, false},
		} {
			t.Run(name, func(t *testing.T) {
				r := reuse(t, test.address, between, test.spoil)
				r.follow(t, 60, false)
				require.Len(t, r.Log, len(test.log), "%v", r.Log)
				for n, line := range test.log {
					require.True(t, strings.HasPrefix(r.Log[n], line), "%v", r.Log)
				}
				require.Equal(t, r.second.UUID, r.State.Machines["cp-3"].UUID)
				aside := r.State.Machines["cp-3~"+r.first.UUID]
				require.Equal(t, test.aside, aside != nil)
				if aside != nil {
					require.Equal(t, r.first.UUID, aside.UUID)
					require.Contains(t, statetest.Message(aside.Ready), "formerly named cp-3 (10.0.0.13), lost its name to another machine but was not removed")
				}
				r.second.Service = "Preparing"
				r.follow(t, 60, true)
				require.Contains(t, r.members(), "talos-second", "%+v", readout.Of(r.State.Machines["cp-3"].Ready))
			})
		}
	}
}

// TestTheFirstMachineOfANameIsKnownAgainUnderItsOwn: what is remembered of it comes back with it.
func TestTheFirstMachineOfANameIsKnownAgainUnderItsOwn(t *testing.T) {
	r := reuse(t, "10.0.0.99", false, func(*model.Machine, *clusterstate.MachineState) {})
	r.follow(t, 5, false)
	delete(r.Model.Nodes, "first")
	r.Model.Nodes["cp-4"], r.first.Name = r.first, "cp-4"
	r.Cluster = r.Model.Desired(3)
	r.follow(t, 5, false)
	require.NotContains(t, r.State.Machines, "cp-3~"+r.first.UUID)
	require.True(t, r.State.Machines["cp-4"].Managed)
	require.Equal(t, core.HexID(r.first.Member), r.State.Machines["cp-4"].MemberID)
	require.Equal(t, "Ready", readout.Of(r.State.Machines["cp-4"].Ready).Reason)
}

// TestWhenTheNextMachineOfANameWasApprovedIsAskedAnew: the time of the first one's approval is not the next one's.
func TestWhenTheNextMachineOfANameWasApprovedIsAskedAnew(t *testing.T) {
	m := decidetest.NewScripted(3, 0)
	state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{"cp-3": {UUID: "another", Managed: true, FirstApproved: m.Now.Add(-time.Hour)}}}
	c := m.Desired(3)
	c.Machine("cp-3").Spec.ApprovalDecision = nil
	forecast.Approve(state, c, m.Now)
	require.Equal(t, m.Now, state.Machines["cp-3"].FirstApproved)
	require.Equal(t, m.Now.Add(-time.Hour), state.Machines["cp-3~another"].FirstApproved)
}

func TestTheMachineThatTheAgentRunsOnIsRememberedWhileItIsAway(t *testing.T) {
	s := decidetest.Restorable()
	s.In.NodeName = "cp-2"
	require.Equal(t, "cp-2", decide.Decide(*s.In).Next.AgentOn)
	in := *s.In
	in.NodeName, in.State = "", &clusterstate.State{AgentOn: "cp-2"}
	require.Empty(t, decide.Decide(in).Next.AgentOn, "it answers, and the agent that looks now runs elsewhere")
	in.Seen = map[string]core.Seen{"cp-2": {Observation: talos.Observation{Problem: "connection refused"}}}
	require.Equal(t, "cp-2", decide.Decide(in).Next.AgentOn)
}

func TestTextsThatDifferEachTimeAreMadeStable(t *testing.T) {
	require.Equal(t, "read tcp 127.0.41.1:50000: connection reset", verdicts.Stable("read tcp 127.0.0.1:45482->127.0.41.1:50000: connection reset"))
	require.Equal(t, "read tcp [::2]:50000: connection reset", verdicts.Stable("read tcp [::1]:45482->[::2]:50000: connection reset"))
}
