package steps

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Purpose is why a machine is disrupted.
type Purpose int

// The purposes.
const (
	ForReboot Purpose = iota // Includes Talos upgrades. It may repair the machine.
	ForShutdown
	ForRemoval
	ForWipe      // etcd's partition is wiped, and the machine comes back.
	ForComponent // A Kubernetes component restarts, and the machine stays up.
)

// GateRequest describes a disruption to the health gates.
type GateRequest struct {
	Purpose Purpose
	// Operation is the digest of the signed operation, if any, and Skip is its skipGates.
	Operation string
	Skip      bool
	// SkipDrain is its skipDrain.
	SkipDrain bool
	// Signed is the command that signs the same disruption, if Ichor starts it by itself and there is one.
	Signed remedy.Remedy
}

// AwaitGates is done once the health gates and storage permit the disruption of a machine. It must
// be called in every decision of the wait, and the caller must wait without the cluster lock.
// Stuck is set only for an operation. Rollouts keep waiting after a timeout.
func AwaitGates(d *Decision, machine, owner string, r GateRequest) Progress {
	if r.Skip || d.In.Gates.AssumeOpen {
		return Progress{}
	}
	spec, gates := d.gatesFor(machine, r)
	if len(gates) == 0 {
		return Progress{}
	}
	if r.Purpose == ForReboot && urgentRepair(d, machine) {
		return Progress{}
	}
	owner = cmp.Or(r.Operation, owner)
	repair := r.Purpose == ForReboot && core.NeedsRepair(d.In, d.Next, machine)
	for _, other := range d.Next.GateWaits {
		goesFirst := other.Evicting || other.Owner == owner && slices.Contains(d.awaited, other)
		if !repair && other.Machine != machine && goesFirst {
			return Progress{Wait: diag.New(other.Machine + " passes the health gates first")}
		}
	}
	w := gateWait{d, d.continueWait(machine, owner)}
	if d.In.RequestKubernetes(); !d.gatesObserved() || d.In.Kubernetes == nil {
		return Progress{Wait: diag.New("checking the health gates")}
	}
	if osds := d.In.Gates.View.FixedOSDsOn(w.node()); r.Purpose == ForRemoval && len(osds) > 0 {
		return Progress{Stuck: diag.Newf("%s still has Ceph OSDs (%s)", machine, strings.Join(osds, ", ")).
			With(remedy.Do("remove them with Rook").Then(remedy.Resume))}
	}
	var statuses []clusterstate.GateStatus
	drains := r.Purpose != ForComponent && !repair
	evicts, evicted := w.eviction(spec, r.Purpose)
	drainsWithReplicas := drains && !evicts && !r.SkipDrain
	for _, gate := range gates {
		result := w.result(gate, r.Purpose)
		if gate.Name == healthgate.Longhorn && drainsWithReplicas && podsCanMove(d.In, machine) {
			result = d.In.Gates.View.LonghornDrain(result, w.node().Name, cordonedNodes(d.In))
		}
		statuses = append(statuses, w.track(gate, result, d.gateExits(gate.Name, machine, r)))
	}
	if drains && evicts {
		statuses = w.evict(*spec.Storage, evicted, statuses)
	} else {
		w.Evicting = false
	}
	w.Gates = statuses
	switch worst := worstGate(statuses); {
	case worst.Blocked && repair:
		return Progress{}
	case worst.Blocked && r.Operation != "":
		return Progress{Stuck: worst.Message.With(d.diskRepairs(worst, remedy.Resume)...).
			With(remedy.Do("fix the cause").Then(remedy.Resume), remedy.Cancel.Then(remedy.Do("sign another with --skip-gates")))}
	case worst.Message == diag.None && d.In.Kubernetes.Problem != "":
		return Progress{Wait: diag.New(d.In.Kubernetes.Problem)} // The machine's Node is not known.
	default:
		return Progress{Wait: worst.Message}
	}
}

// urgentRepair reports whether a reboot bypasses the gates, which the failure that it repairs may
// have closed. A failing worker that still runs pods may also serve storage, and all workers may
// share its failure, so it waits until a gate times out.
func urgentRepair(d *Decision, machine string) bool {
	if d.Next.FlightOf(machine).Rollback != nil {
		return true
	}
	return core.NeedsRepair(d.In, d.Next, machine) && (d.Next.Machines[machine].Role == string(schema.RoleControlPlane) || !AcceptsPods(d.In, machine))
}

// gatesObserved reports whether the input has a view of the gates, and requests one if not.
func (d *Decision) gatesObserved() bool {
	d.Plan.NeedGates = d.In.Gates.View == nil
	return !d.Plan.NeedGates
}

// gateWait updates one wait in the next state.
type gateWait struct {
	*Decision
	*clusterstate.GateWait
}

func (w gateWait) age(of time.Time) time.Duration {
	return w.In.Elapsed(of)
}

// node returns the machine's Node. Storage may outlive it, so the hostname stands in.
func (w gateWait) node() kube.Node {
	node, _ := core.NodeOf(w.In, w.Machine)
	node.Name = cmp.Or(node.Name, w.In.Hostname(w.Machine))
	return node
}

// result returns what a gate shows for the machine.
func (w gateWait) result(gate healthgate.Gate, purpose Purpose) healthgate.Result {
	if gate.Name == healthgate.Detection {
		return w.In.Gates.Storage.Result()
	}
	if gate.Name == healthgate.Longhorn && purpose != ForComponent {
		return w.In.Gates.View.LonghornAt(w.node().Name)
	}
	return w.In.Gates.View.Results[gate.Name]
}

// status returns the last status of a gate.
func (w gateWait) status(name string) clusterstate.GateStatus {
	for _, g := range w.Gates {
		if g.Name == name {
			return g
		}
	}
	return clusterstate.GateStatus{Name: name}
}

// track returns the status of a gate after a new result. The timeout runs until the gate has
// passed, so a flapping gate times out too.
func (w gateWait) track(gate healthgate.Gate, result healthgate.Result, exits []remedy.Remedy) clusterstate.GateStatus {
	g, now := w.status(gate.Name), w.In.Timestamp()
	if !result.Checked.IsZero() && !w.fresh(&g, result.Checked) && result.Open {
		result = healthgate.Result{Message: "Rook has not checked Ceph's health since " + result.Checked.Format(time.RFC3339)}
	}
	state := "is closed"
	g.Error = result.Error
	switch {
	case result.Open:
		g.OpenSince = cmp.Or(g.OpenSince, now)
		if w.In.ElapsedAtLeast(g.OpenSince) >= gate.Hold {
			g.Message = diag.None
			g.Since = time.Time{}
			g.Blocked = false
			return g
		}
		state, result.Message = "is open", "it must stay open for "+duration.Format(gate.Hold)
	case result.Error:
		state, g.OpenSince = "cannot be evaluated", time.Time{}
	default:
		g.OpenSince = time.Time{}
	}
	g.Since = cmp.Or(g.Since, now)
	if result.Open { // A gate that has opened in time may finish its hold.
		w.In.Await(core.Wait{Kind: core.ForGateHold, Machine: w.Machine, Since: g.OpenSince, Limit: gate.Hold})
		g.Blocked = g.Blocked && w.age(g.Since) >= gate.Timeout
	} else {
		closed := diag.Newf("gate %s %s: %s", gate.Name, state, result.Message).With(w.diskRepairs(g, remedy.Remedy{})...).With(exits...)
		g.Blocked = w.In.Await(core.Wait{Kind: core.ForGate, Machine: w.Machine, Message: closed, Since: g.Since, Limit: gate.Timeout}).Expired()
	}
	if g.Blocked {
		state = "has not passed within " + duration.Format(gate.Timeout)
	}
	w.Plan.Busy = w.Plan.Busy || result.Open || !g.Blocked
	g.Message = diag.Newf("gate %s %s: %s", gate.Name, state, result.Message)
	return g
}

// fresh reports whether Rook's lastChecked has advanced during this wait, and recently. It never
// compares Rook's clock with the agent's, and records few advances to save state writes.
func (w gateWait) fresh(g *clusterstate.GateStatus, checked time.Time) bool {
	limit := w.In.Timing.ComeBack
	switch {
	case g.Checked.IsZero() || checked.Before(g.Checked):
		g.Checked = checked
		g.Advanced = time.Time{}
	case checked.After(g.Checked) && (g.Advanced.IsZero() || w.age(g.Advanced) >= limit/2):
		g.Checked = checked
		g.Advanced = w.In.Timestamp()
	}
	return !g.Advanced.IsZero() && w.age(g.Advanced) < limit
}

// isClosed is false for a gate that has passed, or that is open and must only stay so.
func isClosed(g clusterstate.GateStatus) bool {
	return g.Message != diag.None && g.OpenSince.IsZero()
}

// worstGate returns the gate that most needs attention, or the zero value if all have passed.
func worstGate(gates []clusterstate.GateStatus) clusterstate.GateStatus {
	for _, matches := range []func(clusterstate.GateStatus) bool{
		func(g clusterstate.GateStatus) bool { return g.Blocked },
		func(g clusterstate.GateStatus) bool { return g.Error },
		isClosed,
		func(g clusterstate.GateStatus) bool { return g.Message != diag.None },
	} {
		if n := slices.IndexFunc(gates, matches); n >= 0 {
			return gates[n]
		}
	}
	return clusterstate.GateStatus{}
}
