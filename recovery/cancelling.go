package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// Undo returns the effect of cancelling now. From the first reset intent until etcd has recovered,
// there is no etcd to return to.
func (m *Marker) Undo() clusterstate.Undo {
	switch m.Phase {
	case PhaseLeaving, PhaseConfiguring:
		if m.Holder != "" && !slices.ContainsFunc(m.Intents, func(i Intent) bool { return i.Action == ActReset }) {
			return clusterstate.UndoRejoin
		}
	case PhaseCancelling:
		return clusterstate.UndoRejoin
	case PhaseJoining, PhaseReconciling, PhaseDone:
		return clusterstate.UndoEnd
	case PhaseRecovering:
	}
	return clusterstate.UndoNothing
}

// cancel turns a restore round, or says why that can't be done any more.
func (d *decision) cancel() nextStep {
	switch undo := d.m.Undo(); {
	case d.m.Phase == PhaseCancelling:
		return nextStep{}
	case undo == clusterstate.UndoRejoin:
		return nextStep{Phase: PhaseCancelling}
	case undo == clusterstate.UndoEnd:
		notes := []string{"cancelled after etcd was recovered; Ichor will join the remaining control planes"}
		notes = append(notes, d.cordonRemarks()...)
		return nextStep{Phase: PhaseDone, Note: strings.Join(notes, "; ")}
	}
	return stop("cannot cancel: the wipe of %s has started and etcd is not recovered yet, so there is no etcd to "+
		"return to; the restore must continue", d.first())
}

// first names the machines whose wipe ends the time in which a restore can be cancelled.
func (d *decision) first() string {
	return cmp.Or(d.m.Holder, strings.Join(d.m.Wipe, ", "))
}

// cancelling has those that left the old etcd join it again, one at a time. It is over when the old etcd is whole.
func (d *decision) cancelling() nextStep {
	holder := d.Seen[d.m.Holder]
	if holder.Mode != talos.ModeConfigured || holder.Etcd.Members == nil {
		return wait("etcd on %s, which the others must rejoin, is not responding: %s", d.m.Holder,
			cmp.Or(holder.Problem, holder.Etcd.MembersProblem, "no response"))
	}
	if holder.Etcd.MemberID == 0 { // by its member it is told who is in another etcd, and would be wiped
		return wait("etcd on %s, which the others must rejoin, has not reported its member ID", d.m.Holder)
	}
	if step := d.unjam(d.m.Holder, holder.Etcd.Members); !step.none() {
		return step
	}
	for _, name := range d.order() {
		if name == d.m.Holder {
			continue
		}
		if step := d.rejoin(name, holder.Etcd.Members); !step.none() {
			return step
		}
	}
	if holder.Etcd.ServiceHealthy != fact.Yes {
		return wait("etcd on %s is not healthy yet", d.m.Holder)
	}
	return nextStep{Phase: PhaseDone, Note: strings.Join(d.cordonRemarks(), "; ")}
}

// rejoin is what must be done until a machine is a member of the old etcd again, or is certain to have stayed one.
func (d *decision) rejoin(name string, members []talos.EtcdMember) nextStep {
	if step := d.configured(name); !step.none() {
		return step
	}
	seen, last := d.Seen[name], d.m.last(ActLeave, name)
	undecided := last != nil && last.BootID == seen.BootID && last.Outcome != OutcomeOK && !neverSent(last)
	if undecided && seen.Etcd.Data != fact.No && d.certainly(last) < d.Timing.Again {
		return wait("%s was asked to leave etcd and may still do so; waiting up to %s", name, d.Timing.Again)
	}
	return d.join(name, hexID(d.Seen[d.m.Holder].Etcd.MemberID), members)
}

// cancelled is the sentence of a restore that was turned round.
func (m *Marker) cancelled() string {
	return fmt.Sprintf("cancelled with no data lost: every control plane is a member of the old etcd, which %s kept running", m.Holder)
}
