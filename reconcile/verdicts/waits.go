package verdicts

import (
	"slices"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/converge"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
	"ichor.maesh.dev/talos"
)

// NoteWaits adds the waits of the work that does not ask for admission, and sets the polling rate.
// It needs the machines' statuses.
func NoteWaits(d *steps.Decision) {
	waits := &d.Plan.Waits
	waits.Preparing = d.Results[activity.Upgrade].Active
	waits.EtcdNeedsPerson = etcdNeedsPerson(d)
	if len(d.Wanted) > d.In.Cluster.Object.Spec.ControlPlane.Count {
		surplus := diag.New("a control plane is being replaced").With(d.FinishReplacement()...)
		waits.Add(core.Wait{Message: surplus, EndedBy: core.Person})
	}
	trial.NoteWaits(d)
	noteDeclaredWaits(d)
	for n, wait := range waits.Steps {
		if wait.Message == diag.None {
			waits.Steps[n].Message = statusOf(d.Next, wait.Machine)
		}
	}
	if status.NeedsWatching(d.Plan) {
		d.Plan.Busy = true
	}
}

// statusOf returns the message of a machine, or else that of the cluster.
func statusOf(s *clusterstate.State, machine string) diag.Message {
	if m := s.Machines[machine]; m != nil {
		return readout.Of(m.Ready).Message
	}
	return readout.Of(s.Ready).Message
}

// etcdNeedsPerson reports whether etcd does not run, and the agent cannot start it.
func etcdNeedsPerson(d *steps.Decision) bool {
	if d.Etcd.Known {
		return false
	}
	needsPerson := func(name string) bool {
		return reason.Status.Of(readout.Of(d.Next.Machines[name].Ready).Reason).Is(reason.NeedsOperator)
	}
	if len(d.Wanted) == 0 {
		return true
	}
	if converge.MayBootstrap(d.Next) {
		return slices.ContainsFunc(d.Wanted, needsPerson) // The bootstrap waits for every control plane.
	}
	// There is no second bootstrap, so a cluster without etcd data needs a restore.
	for _, name := range d.Wanted {
		seen, responds := d.In.Observed(name)
		empty := seen.Mode == talos.ModeConfigured && seen.Etcd.Data == fact.No
		staysWiped := seen.Mode == talos.ModeMaintenance && needsPerson(name)
		if !responds || !empty && !staysWiped {
			return false
		}
	}
	return true
}
