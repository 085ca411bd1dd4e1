package handover

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

// leaseDuration is how long the lease of a leader that has stopped stays valid, by default.
const leaseDuration = 15 * time.Second

// leaseState is what the lease shows about the last unchanged controller manager and the others.
type leaseState int

const (
	unreadable leaseState = iota
	// unused: there is no lease, or the control planes do not compete for it.
	unused
	// electing: the lease is expiring, or its holder has not kept it for long enough.
	electing
	oldLeads
	changedLeads
)

// lease is one observation of the election.
type lease struct {
	state leaseState
	// identity is the holder, and machine its control plane if it has one.
	identity, machine string
	// problem is why the lease is unreadable.
	problem diag.Message
}

func (l lease) permitsChange() bool { return l.state == changedLeads || l.state == unused }

// requestLease asks for this decision to be repeated with what observeLease needs.
func requestLease(d *steps.Decision) {
	d.In.RequestKubernetes()
	if !d.In.Workloads.Query.Manager {
		d.Plan.NeedWorkloads.Manager = true
	}
}

// observeLease classifies the lease. old is the machine with the unchanged controller manager.
func observeLease(d *steps.Decision, old string) lease {
	w := d.In.Workloads
	if w.Problem != "" || !w.Query.Manager {
		return lease{state: unreadable, problem: diag.New(cmp.Or(w.Problem, "it has not been requested yet"))}
	}
	stored := w.View.Manager
	if stored == nil {
		return lease{state: unused}
	}
	if stored.Problem != "" {
		return lease{state: unreadable, problem: diag.New(stored.Problem)}
	}
	if stored.Holder == workload.ExpiringHolder {
		return lease{state: electing}
	}
	l := lease{identity: stored.Holder, machine: machineOf(d, stored.Holder)}
	if l.machine == "" && l.identity != "" {
		return lease{state: unused} // The leader runs elsewhere.
	}
	// The holder's Node has a heartbeat from the same clock as the lease.
	clock := cmp.Or(l.machine, old)
	node, _ := core.NodeOf(d.In, clock)
	if node.Heartbeat.IsZero() {
		return lease{state: unreadable, problem: diag.New("its age is unknown without a heartbeat from the Node of " + clock)}
	}
	age := node.Heartbeat.Sub(stored.Renewed)
	held := stored.Renewed.Sub(stored.Acquired)
	switch {
	case age > d.In.Timing.Patience && managerRuns(d, old):
		l.state = unused
	case age >= leaseDuration, held < d.In.Timing.Quiet/3, !managerRuns(d, l.machine):
		l.state = electing
	case l.machine == old:
		l.state = oldLeads
	default:
		l.state = changedLeads
	}
	return l
}

func managerRuns(d *steps.Decision, name string) bool {
	return slices.ContainsFunc(d.In.Seen[name].StaticPods, func(pod talos.StaticPod) bool {
		return pod.Name == string(render.ControllerManager) && pod.Ready
	})
}

// machineOf returns the control plane of a holder, which is HOSTNAME_ID, or "".
func machineOf(d *steps.Decision, identity string) string {
	host, _, _ := strings.Cut(identity, "_")
	short, _, _ := strings.Cut(host, ".")
	for _, name := range d.Wanted {
		own, _, _ := strings.Cut(d.In.Hostname(name), ".")
		if short != "" && strings.EqualFold(own, short) {
			return name
		}
	}
	return ""
}
