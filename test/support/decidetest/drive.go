package decidetest

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/decide"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/fleettest"
)

// Drive is an agent over the model: decide, store, and do the first action, without any I/O.
type Drive struct {
	Model   *Scripted
	Cluster core.Cluster
	Wanted  string
	State   *clusterstate.State
	Log     []string
	Listing *core.Listing
	Overlay map[string]func(*core.Seen)
	// LosesGPUs has the configs with which a Node loses its GPUs. The workloads are checked unless it is nil.
	LosesGPUs map[string]bool
	// Operations are the files of a story and what became of them; nil: there are none.
	Operations *storyOperations
	// Begun are the operations of a story without files whose audit/once object is there; nil: there are none.
	Begun map[string]string
}

func NewDrive(m *Scripted, count int) *Drive {
	return &Drive{Model: m, Cluster: m.Desired(count), Wanted: "config-1", State: &clusterstate.State{SchemaVersion: clusterstate.SchemaVersion, Cluster: clusterstate.ClusterIdentity{Name: "prod"},
		Writer: clusterstate.Writer{ID: "agent-1", Epoch: 1, Since: m.Now}}}
}

func (d *Drive) Input() core.Input {
	seen := d.Model.see(d.Wanted)
	for name, change := range d.Overlay {
		one := seen[name]
		change(&one)
		seen[name] = one
	}
	in := core.Input{Cluster: d.Cluster, State: d.State, Seen: seen, Now: d.Model.Now, Timing: core.DefaultTiming(),
		TrustedNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}, Mark: "mark", Operations: d.known()}
	in.Workloads.Readable = d.LosesGPUs != nil
	in.Timing.Quiet = 0 // Nothing restarts in this model. The scenarios in test/soak cover the quiet period.
	if d.Operations != nil {
		in.NodeName = d.Operations.own
	}
	return in
}

// known is what a pass knows of operations.
func (d *Drive) known() *core.Operations {
	if d.Begun != nil {
		judged := map[string]bool{}
		for _, op := range d.State.Operations {
			judged[op.Digest] = true
		}
		return &core.Operations{Begun: d.Begun, Judged: judged, Nonce: "nonce", Problem: "nobody said who may sign"}
	}
	return d.Operations.input(d)
}

// Pass is one pass. It returns the action that was done, if one was.
func (d *Drive) Pass() (*core.Action, error) {
	in := d.Input()
	in.SetJobResults(d.Model.jobResult)
	plan := decide.Decide(in)
	if plan.NeedKubernetes {
		in.Kubernetes = d.Model.lookAtKubernetes(&in)
		plan = decide.Decide(in)
	}
	if plan.NeedGates {
		in.Gates.View = d.Model.observeOSDs()
		plan = decide.Decide(in)
	}
	if plan.NeedBackups {
		in.Backups = d.Listing
		plan = decide.Decide(in)
	}
	plan = d.decideWithWorkloads(in, plan)
	d.State = plan.Next
	if d.Model.Now.After(d.State.Latest) {
		d.State.Latest = core.Stamp(d.Model.Now)
	}
	if d.Begun != nil {
		for _, b := range plan.Begin {
			d.Begun[b.Digest] = b.Nonce
		}
	}
	if d.Operations.begin(plan) || len(plan.Actions) == 0 {
		return nil, nil
	}
	a := plan.Actions[0]
	if err := d.Check(a, in); err != nil {
		return &a, err
	}
	if core.Idempotent(a.Kind) {
		d.Log = append(d.Log, a.String())
		d.Model.Apply(a)
		return &a, nil
	}
	next := core.CloneState(d.State)
	record := a.Intent()
	record.Nonce, record.Writer, record.At = fmt.Sprint(len(d.Log)), next.Writer, core.Stamp(d.Model.Now)
	converge.RecordIntent(next, a, record)
	d.State = next
	d.Log = append(d.Log, a.String())
	intent := next.FlightOf(a.Machine).Intent
	outcome, response := d.Model.Apply(a)
	converge.RecordResponse(intent, outcome, response)
	return &a, nil
}

// Check asks the gate's refusals about an action, as the gate does with what a connection shows.
func (d *Drive) Check(a core.Action, in core.Input) error {
	if core.Idempotent(a.Kind) {
		return nil
	}
	carrier := d.Model.Nodes[core.Recipient(a)]
	declared := carrier.UUID
	if m := d.Cluster.Machine(core.Recipient(a)); m != nil {
		declared = m.Spec.UUID
	}
	at := gate.Attempt{Action: a, Machines: in.Cluster.Machines, Cluster: d.Cluster.Object, BundleID: d.Cluster.Object.Spec.ID, Declared: declared, UUID: carrier.UUID,
		Boot: a.Boot, Facts: a.Facts, State: d.State, Etcd: core.ViewEtcd(&in), LeaseHeld: true, Mode: talos.ApplyNoReboot, HasDeadline: true,
		Partitions: []gate.Wipe{{Label: "EPHEMERAL", Wipe: true}}, Worker: d.Model.Nodes[a.Machine].Role != schema.RoleControlPlane}
	return gate.Refuse(at)
}

// Operation is a signed operation that was accepted and verified.
func (d *Drive) Operation(t testing.TB, name, action, machine string, options map[string]string) {
	t.Helper()
	uuid := options["uuid"]
	if node := d.Model.Nodes[machine]; node != nil {
		uuid = cmp.Or(uuid, node.UUID)
	} else {
		uuid = d.State.Machines[machine].UUID // Only the state knows it.
	}
	kind, data := "node", ""
	switch action {
	case "adopt-cluster":
		kind, data = action, AdoptClusterBody(d.Cluster.Machines)
	case "adopt", "bootstrap":
		kind = action
		data = fmt.Sprintf("  kind: %s\n  %s:\n    machineRef:\n      name: %s\n      uuid: %s\n", kind, kind, machine, uuid)
	case "reclaim":
		data = d.ReclaimBody(t, machine, strings.Fields(strings.ReplaceAll(options["disks"], ",", " "))...)
	default:
		data = fleettest.NodeAction(machine, uuid, action)
	}
	if confirm := options["confirm"]; kind == "bootstrap" {
		data += fmt.Sprintf("    confirm: %s\n", confirm)
		delete(options, "confirm")
	}
	for _, key := range []string{"service", "allowLeader", "allowCorrupt", "confirm", "gone", "then"} {
		if value := options[key]; value != "" {
			data += fmt.Sprintf("    %s: %s\n", key, value)
		}
	}
	if kind != "node" {
		action = ""
	}
	at := core.Stamp(d.Model.Now)
	text := OperationText(name, d.Cluster.Object.Spec.ID, at, time.Hour, data)
	d.State = core.CloneState(d.State)
	if d.Begun == nil {
		d.Begun = map[string]string{}
	}
	d.State.Operations = append(d.State.Operations, &clusterstate.OperationState{Name: name, Digest: operation.Digest([]byte(text)),
		Kind: kind, Action: action, Target: machine, Source: cmp.Or(options["source"], core.SourceGit), File: "operations/" + name + ".yaml", Phase: clusterstate.OperationRunning, AcceptedAt: at, StartedAt: at,
		JudgedAt: at, JudgedEpoch: d.State.Writer.Epoch, OnceNonce: "nonce", ExpiresAt: at.Add(1 << 40),
		Data: text})
}

// Resume does what a signed resume does to the operation that it names.
func (d *Drive) Resume(t testing.TB, name string) {
	t.Helper()
	d.State = core.CloneState(d.State)
	op := OperationNamed(d.State, name)
	require.Equal(t, clusterstate.OperationPaused, op.Phase)
	ops.GoesOn(op, core.Stamp(d.Model.Now))
}

// UpWithKubernetes is a cluster of one control plane and two workers that runs, its control plane taking no pods.
func UpWithKubernetes(t *testing.T) *Drive {
	t.Helper()
	d := NewDrive(NewScripted(1, 2), 1)
	no := false
	d.Cluster.Object.Spec.ControlPlane.Schedulable = &no
	for range 200 {
		_, err := d.Pass()
		require.NoError(t, err)
		d.Model.Advance(2 * time.Second)
	}
	require.True(t, readout.Of(d.State.Ready).Status, "%+v", readout.Of(d.State.Ready))
	d.Model.WithKubernetes("0")
	return d
}

// Without passes for so many minutes, and calls of those kinds are never begun. It gives the operation.
func (d *Drive) Without(t *testing.T, minutes int, name string, kinds ...core.ActionKind) *clusterstate.OperationState {
	t.Helper()
	for range minutes {
		in := d.Input()
		plan := decide.Decide(in)
		if plan.NeedKubernetes {
			in.Kubernetes = d.Model.lookAtKubernetes(&in)
			plan = decide.Decide(in)
		}
		if len(plan.Actions) > 0 && slices.Contains(kinds, plan.Actions[0].Kind) {
			d.State = plan.Next
		} else {
			_, err := d.Pass()
			require.NoError(t, err)
		}
		d.Model.Advance(time.Minute)
	}
	return OperationNamed(d.State, name)
}

// Passes passes for so long, a pass every two seconds, and gives the operation and how many passes changed the state.
func (d *Drive) Passes(t *testing.T, long time.Duration) (op *clusterstate.OperationState, writes int) {
	t.Helper()
	for until := d.Model.Now.Add(long); d.Model.Now.Before(until); {
		before := core.CloneState(d.State)
		_, err := d.Pass()
		require.NoError(t, err)
		after := core.CloneState(d.State)
		before.Latest, after.Latest = time.Time{}, time.Time{}
		if !reflect.DeepEqual(before, after) {
			writes++
		}
		d.Model.Advance(2 * time.Second)
	}
	return OperationNamed(d.State, "remove-cp-4"), writes
}
