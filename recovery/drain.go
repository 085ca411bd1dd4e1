package recovery

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/drain"
	"ichor.maesh.dev/statefile/clusterstate"
)

// defaultDrain is how long pods may take to be moved away where nothing else is set.
const defaultDrain = 15 * time.Minute

// drainStep returns the next step of the drain before a reboot. A restore must finish, so it
// continues if the drain is impossible; undrained then has the reason.
func (d *decision) drainStep(name string) (step nextStep, undrained string) {
	e := d.m.Drains[name]
	if drain.Over(e.evacuation()) {
		return nextStep{}, ""
	}
	k := d.Kubernetes
	switch {
	case k == nil:
		return nextStep{}, "the Kubernetes API is not used in this phase"
	case k.None:
		return nextStep{}, k.Problem
	case k.Problem != "" && !k.silent(d.Timing.Serves):
		return wait("waiting for the Kubernetes API, to drain %s before its reboot: %s", name, k.Problem), ""
	case k.Problem != "":
		return nextStep{}, fmt.Sprintf("the Kubernetes API has been unavailable for %s (%s)", d.Timing.Serves, k.Problem)
	}
	node, known := k.Nodes[name]
	switch {
	case !known:
		return nextStep{}, k.Doubts[name]
	case e == nil && !k.podsCanMove(node):
		return nextStep{}, "no other node can run its pods"
	}
	// A drain that an earlier driver started counts from the takeover, since clocks may differ.
	var elapsed time.Duration
	if e != nil {
		elapsed = d.Driven - d.DrainStarts[name]
	}
	// A final round that the marker did not record is repeated.
	var last *kube.Drain
	if round, ok := d.Drains[name]; ok && !round.Done() {
		last = &round
	}
	if last != nil && last.OnlyBudgetsBlock() {
		return nextStep{}, drain.Remaining(last) // The machine must reboot whatever its budgets allow.
	}
	timeout := cmp.Or(max(d.DrainLimit, 0), defaultDrain)
	switch drain.Next(node, last, elapsed, timeout) {
	case drain.Cordon:
		return d.onNode(ActCordon, name, node, fmt.Sprintf("cordoning %s before its reboot", name)), ""
	case drain.CordonTimedOut:
		return nextStep{}, fmt.Sprintf("it could not be cordoned within %s", timeout)
	case drain.EvictTimedOut:
		return nextStep{}, drain.Remaining(last)
	}
	return d.onNode(ActEvict, name, node, fmt.Sprintf("draining %s: %s", name, drain.Remaining(last))), ""
}

// uncordonStep returns the next step to uncordon a machine that has joined.
func (d *decision) uncordonStep(name string) nextStep {
	if !drain.CordonPending(d.m.Drains[name].evacuation()) || d.Kubernetes == nil {
		return nextStep{}
	}
	if k := d.Kubernetes; k.Problem != "" {
		if !k.silent(d.Timing.Serves) {
			return wait("%s has joined; waiting for the Kubernetes API to uncordon it: %s", name, k.Problem)
		}
		return nextStep{} // the cordon is left to be lifted later
	}
	node, known := d.Kubernetes.Nodes[name]
	if !known || !drain.MayUncordon(node, d.m.ID) {
		return nextStep{}
	}
	if d.Uncordoning[name] >= d.Timing.Serves {
		return nextStep{} // A webhook or a full etcd can refuse the write, and the others must still join.
	}
	return d.onNode(ActUncordon, name, node, "uncordoning "+name)
}

// cordonRemarks names the Nodes that the restore could not uncordon.
func (d *decision) cordonRemarks() (remarks []string) {
	if d.Kubernetes == nil {
		return nil
	}
	for _, m := range d.m.Machines {
		node := d.Kubernetes.Nodes[m.Name]
		if node.Unschedulable && drain.MayUncordon(node, d.m.ID) {
			remarks = append(remarks, m.Name+" is still cordoned; the agent or 'ichor apply' uncordons it once Kubernetes accepts that")
		}
	}
	return remarks
}

func (d *decision) onNode(kind ActionKind, name string, node kube.Node, why string) nextStep {
	return nextStep{Action: &action{Kind: kind, Machine: name, Node: node, Why: why}}
}

// LeftCordons returns the cordons that the restore has not removed, by machine.
func (m *Marker) LeftCordons() map[string]clusterstate.Evacuation {
	left := map[string]clusterstate.Evacuation{}
	for name, e := range m.Drains {
		if drain.CordonPending(e.evacuation()) {
			left[name] = *e.evacuation()
		}
	}
	return left
}

// drainOf gives what is kept of a machine's drain, made where there is nothing yet.
func (m *Marker) drainOf(name string, now time.Time) *Drain {
	if m.Drains[name] == nil {
		if m.Drains == nil {
			m.Drains = map[string]*Drain{}
		}
		m.Drains[name] = &Drain{Owner: m.ID, Since: now}
	}
	return m.Drains[name]
}

// onKubernetes makes a call to the Kubernetes API. Nothing hangs on when it arrives, so that it has no intent; a cordon is noted before it is
// made, or nobody would know that it is to be lifted.
func (r *Run) onKubernetes(ctx context.Context, a *action) error {
	ctx, cancel := context.WithTimeout(ctx, r.Timing.Call)
	defer cancel()
	if err := r.Fence.Check(ctx); err != nil {
		return err
	}
	note := func(change func(*Drain)) error {
		return r.write(ctx, func(m *Marker) error {
			e := m.drainOf(a.Machine, r.now())
			e.Node, e.NodeUID = a.Node.Name, a.Node.UID
			change(e)
			return nil
		})
	}
	if r.marker.Drains[a.Machine] == nil {
		r.drainStarts[a.Machine] = r.passed()
	}
	// noteFirst is for a write that a call follows: the lease may expire during it.
	noteFirst := func(change func(*Drain)) error {
		if err := note(change); err != nil {
			return err
		}
		return r.Fence.Check(ctx)
	}
	r.progress(a.Why)
	switch a.Kind {
	case ActCordon:
		if err := noteFirst(func(e *Drain) { e.Cordoned, e.Lifted = true, false }); err != nil {
			return err
		}
		return r.Kubernetes.Cordon(ctx, a.Node, r.marker.ID)
	case ActUncordon:
		if _, tried := r.uncordonStarts[a.Machine]; !tried {
			r.uncordonStarts[a.Machine] = r.passed()
		}
		if _, err := r.Kubernetes.Uncordon(ctx, a.Node, r.marker.ID); err != nil {
			return err
		}
		return note(func(e *Drain) { e.Lifted = true })
	}
	if r.marker.Drains[a.Machine] == nil {
		if err := noteFirst(func(*Drain) {}); err != nil {
			return err
		}
	}
	options := kube.EvictOptions{Force: r.DrainForce}
	if previous, ok := r.drains[a.Machine]; ok {
		options.Previous = &previous
	}
	left, err := r.Kubernetes.Evict(ctx, a.Node, options)
	if err != nil {
		return err
	}
	r.drains[a.Machine] = left
	if left.Done() {
		return note(func(e *Drain) { e.Drained = true })
	}
	return nil
}

// onKubernetes says whether an action is a call to Kubernetes.
func (k ActionKind) onKubernetes() bool {
	return slices.Contains([]ActionKind{ActCordon, ActEvict, ActUncordon}, k)
}
