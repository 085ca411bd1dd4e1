package steps

import (
	"slices"
	"sort"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// NewDecision copies the state and derives the views that all steps share.
func NewDecision(in *core.Input) *Decision {
	d := &Decision{In: in, Next: core.CloneState(in.State), Verdicts: map[string]core.Verdict{}, Results: map[activity.Work]Result{}}
	d.prepare()
	d.Etcd = core.ViewEtcd(d.In)
	d.Held = Hold(d.In, d.Etcd)
	d.Wanted = WantedControlPlanes(d.In, d.Held)
	d.UnknownMembers = UnknownMembers(d.In, d.Etcd)
	return d
}

// Decision is the work in progress of one Decide.
type Decision struct {
	In             *core.Input
	Next           *clusterstate.State
	Etcd           core.EtcdView
	Held           map[string]diag.Message
	Wanted         []string
	UnknownMembers []string
	Verdicts       map[string]core.Verdict
	Cluster        core.Verdict
	Plan           core.Plan
	// Results holds the result of each kind of the agent's own work that had its turn.
	Results map[activity.Work]Result
	// FirstConfigs are the calls for the machines that are ready for their first config.
	FirstConfigs []core.Action
	// Signed has the next call of an operation. Verifications counts the files verified.
	Signed        Result
	Verifications int
	// SkipsDrain lists the machines for which a verified cluster shutdown, or an operation with skipDrain, awaits its turn.
	SkipsDrain []string
	// NextReturn is a machine whose return to its previous config waits for nothing but its turn, or "".
	NextReturn string
	// awaited holds the waits for health gates that this decision has continued.
	awaited []*clusterstate.GateWait
	// Comparison is nil until this decision needs the workloads.
	Comparison *Comparison
	// Upgrade is the cluster's status while an upgrade is due.
	Upgrade core.Verdict
	counted *WorkerCount
}

// prepare creates records for the machines in Git and drops obsolete ones.
func (d *Decision) prepare() {
	if d.Next.Machines == nil {
		d.Next.Machines = map[string]*clusterstate.MachineState{}
	}
	d.nameMachines()
	for _, m := range d.In.Cluster.Machines {
		if d.Next.Machines[m.Metadata.Name] == nil {
			d.Next.Machines[m.Metadata.Name] = &clusterstate.MachineState{}
		}
		memory := d.Next.Machines[m.Metadata.Name]
		memory.UUID = m.Spec.UUID
		memory.Role = string(m.Spec.Role)
		core.TrackAddress(d.In, d.Next, m)
		if m.Spec.ApprovalDecision != nil && !m.Spec.ApprovalDecision.At.IsZero() && memory.FirstApproved.IsZero() && m.Spec.Approved {
			memory.FirstApproved = core.Stamp(m.Spec.ApprovalDecision.At)
		}
	}
	for name, memory := range d.Next.Machines {
		if d.In.Cluster.Machine(name) != nil || core.OperatedOn(d.Next, name) {
			continue
		}
		if forgettable(memory) {
			delete(d.Next.Machines, name)
		}
	}
	d.Next.Revision.Applied = d.In.Cluster.Commit
}

// InOrder returns control planes, then workers, each sorted by approval time.
func (d *Decision) InOrder() []*schema.TalosMachine {
	list := slices.Clone(d.In.Cluster.Machines)
	sort.SliceStable(list, func(i, j int) bool {
		a, b := list[i], list[j]
		if core.IsControlPlane(a) != core.IsControlPlane(b) {
			return core.IsControlPlane(a)
		}
		if c := ApprovedAt(d.In, a).Compare(ApprovedAt(d.In, b)); c != 0 {
			return c < 0
		}
		return a.Metadata.Name < b.Metadata.Name
	})
	return list
}

func (d *Decision) Report(says map[string]core.Verdict) {
	for name, v := range says {
		if had, is := d.Verdicts[name]; !is || had.None() {
			d.Verdicts[name] = v
		}
	}
}
