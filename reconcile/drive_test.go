package reconcile

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile/internal/converge"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/decide"
	"ichor.maesh.dev/reconcile/internal/gate"
	"ichor.maesh.dev/reconcile/internal/ops"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// drive is an agent over the model: decide, store, and do the first action, without any I/O.
type drive struct {
	model   *scripted
	cluster Cluster
	wanted  string
	state   *statefile.State
	log     []string
	listing *Listing
	overlay map[string]func(*Seen)
	// operations are the files of a story and what became of them; nil: there are none.
	operations *storyOperations
	// begun are the operations of a story without files whose audit/once object is there; nil: there are none.
	begun map[string]string
}

func newDrive(m *scripted, count int) *drive {
	return &drive{model: m, cluster: m.cluster(count), wanted: "config-1", state: &statefile.State{SchemaVersion: 1, Cluster: statefile.ClusterIdentity{Name: "prod"},
		Writer: statefile.Writer{ID: "agent-1", Epoch: 1, Since: m.now}}}
}

func (d *drive) input() core.Input {
	seen := d.model.see(d.wanted)
	for name, change := range d.overlay {
		one := seen[name]
		change(&one)
		seen[name] = one
	}
	in := core.Input{Cluster: d.cluster, State: d.state, Seen: seen, Now: d.model.now, Timing: core.DefaultTiming(),
		TrustedNetworks: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}, Mark: "mark", Operations: d.known()}
	in.Timing.Quiet = 0 // Nothing restarts in this model. The scenarios in internal/testing/soak cover the quiet period.
	if d.operations != nil {
		in.NodeName = d.operations.own
	}
	return in
}

// known is what a pass knows of operations.
func (d *drive) known() *Operations {
	if d.begun != nil {
		judged := map[string]bool{}
		for _, op := range d.state.Operations {
			judged[op.Digest] = true
		}
		return &Operations{Begun: d.begun, Judged: judged, Nonce: "nonce", Problem: "nobody said who may sign"}
	}
	return d.operations.input(d)
}

// pass is one pass. It returns the action that was done, if one was.
func (d *drive) pass() (*Action, error) {
	in := d.input()
	plan := decide.Decide(in)
	if plan.NeedKubernetes {
		in.Kubernetes = d.model.lookAtKubernetes(&in)
		plan = decide.Decide(in)
	}
	if plan.NeedGates {
		in.Gates.View = d.model.observeOSDs()
		plan = decide.Decide(in)
	}
	if plan.NeedBackups {
		in.Backups = d.listing
		plan = decide.Decide(in)
	}
	d.state = plan.Next
	if d.model.now.After(d.state.Latest) {
		d.state.Latest = core.Stamp(d.model.now)
	}
	if d.begun != nil {
		for _, b := range plan.Begin {
			d.begun[b.Digest] = b.Nonce
		}
	}
	if d.operations.begin(plan) || len(plan.Actions) == 0 {
		return nil, nil
	}
	a := plan.Actions[0]
	if err := d.check(a, in); err != nil {
		return &a, err
	}
	if core.Idempotent(a.Kind) {
		d.log = append(d.log, a.String())
		d.model.apply(a)
		return &a, nil
	}
	next := core.CloneState(d.state)
	converge.RecordIntent(next, a, statefile.Intent{Nonce: fmt.Sprint(len(d.log)), Action: string(a.Kind), Machine: a.Machine, UUID: a.UUID, BootID: a.Boot,
		Carrier: a.Via, Member: memberHex(a.Member), Digest: a.Digest, Facts: a.Facts, Operation: a.Operation, Attempt: a.Attempt, Writer: next.Writer, At: core.Stamp(d.model.now)})
	d.state = next
	d.log = append(d.log, a.String())
	d.state.Intent.Outcome, d.state.Intent.Message = d.model.apply(a)
	return &a, nil
}

// check asks the gate's refusals about an action, as the gate does with what a connection shows.
func (d *drive) check(a Action, in core.Input) error {
	if core.Idempotent(a.Kind) {
		return nil
	}
	carrier := d.model.nodes[core.Recipient(a)]
	declared := carrier.UUID
	if m := d.cluster.Machine(core.Recipient(a)); m != nil {
		declared = m.Spec.UUID
	}
	at := gate.Attempt{Action: a, Cluster: d.cluster.Object, BundleID: d.cluster.Object.Spec.ID, Declared: declared, UUID: carrier.UUID,
		Boot: a.Boot, Facts: a.Facts, State: d.state, Etcd: core.ViewEtcd(&in), LeaseHeld: true, Mode: talos.ApplyNoReboot, HasDeadline: true,
		Partitions: []gate.Wipe{{Label: "EPHEMERAL", Wipe: true}}, Worker: d.model.nodes[a.Machine].Role != schema.RoleControlPlane}
	return gate.Refuse(at)
}

func memberHex(id uint64) string {
	if id == 0 {
		return ""
	}
	return core.HexID(id)
}

// operation is a signed operation that was accepted and verified.
func (d *drive) operation(t testing.TB, name, action, machine string, options map[string]string) {
	t.Helper()
	uuid := options["uuid"]
	if node := d.model.nodes[machine]; node != nil {
		uuid = cmp.Or(uuid, node.UUID)
	} else {
		uuid = d.state.Machines[machine].UUID // Only the state knows it.
	}
	kind, data := "node", ""
	switch action {
	case "adopt-cluster":
		kind, data = action, adoptClusterBody(d.cluster.Machines)
	case "adopt", "bootstrap":
		kind = action
		data = fmt.Sprintf("  kind: %s\n  %s:\n    machineRef:\n      name: %s\n      uuid: %s\n", kind, kind, machine, uuid)
	case "reclaim":
		data = d.reclaimBody(t, machine, strings.Fields(strings.ReplaceAll(options["disks"], ",", " "))...)
	default:
		data = nodeBody(machine, uuid, action)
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
	at := core.Stamp(d.model.now)
	text := operationText(name, d.cluster.Object.Spec.ID, at, time.Hour, data)
	d.state = core.CloneState(d.state)
	if d.begun == nil {
		d.begun = map[string]string{}
	}
	d.state.Operations = append(d.state.Operations, &statefile.OperationState{Name: name, Digest: operation.Digest([]byte(text)),
		Kind: kind, Action: action, Target: machine, Source: "git", File: "operations/" + name + ".yaml", Phase: statefile.OperationRunning, AcceptedAt: at, StartedAt: at,
		JudgedAt: at, JudgedEpoch: d.state.Writer.Epoch, OnceNonce: "nonce", ExpiresAt: at.Add(1 << 40),
		Data: text})
}

// resume does what a signed resume does to the operation that it names.
func (d *drive) resume(t testing.TB, name string) {
	t.Helper()
	d.state = core.CloneState(d.state)
	op := operationNamed(d.state, name)
	require.Equal(t, statefile.OperationPaused, op.Phase)
	ops.GoesOn(op, core.Stamp(d.model.now))
}
