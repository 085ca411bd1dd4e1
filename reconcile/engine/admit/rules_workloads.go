package admit

import (
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/reconcile/engine/trial"
	"ichor.maesh.dev/statefile/clusterstate"
)

// drained reports whether the machine has been admitted and cordoned. It must not wait for long, so
// Stop then means that it is uncordoned and returns to the queue.
func (r Request) drained() bool { return r.Step == DrainedForConfig || r.Step == DrainedForTalos }

// checkWorkloads holds a machine while anything is worse than before the change.
func checkWorkloads(d *steps.Decision, r Request) Verdict {
	for _, f := range trial.Holding(d.Next.Trial) {
		// A pod that has started may depend on one that cannot leave the drained machine.
		if r.drained() && !f.Phase.Reported() && f.Symptom != clusterstate.SymptomNotStarted {
			continue
		}
		return heldBy(d, r, f)
	}
	return Verdict{}
}

func heldBy(d *steps.Decision, r Request, f clusterstate.Finding) Verdict {
	if f.Phase.Reported() {
		return stopf("%s %s is worse than before the change", f.Kind, f.Name)
	}
	v := waitf("%s %s must recover first", f.Kind, f.Name)
	if r.drained() {
		v = waitf("waiting for the pods of %s to start on %s", r.Machine, f.Machine)
	}
	limit := d.In.Timing.Patience
	if f.Starting {
		limit = max(limit, d.In.Cluster.Object.Spec.Rollout.Workloads.Limit())
	}
	stuck := f.Symptom == clusterstate.SymptomNotStarted && trial.Age(d, f.Since) >= limit
	if stuck && (r.drained() || r.Step == StagedConfig) {
		v.Outcome = Stop
	}
	return v
}

// checkOneAtATime keeps a wave from passing a hold, so that each machine is compared before the next one starts.
func checkOneAtATime(d *steps.Decision, r Request) Verdict {
	if !slices.Contains(r.Exceptions, Correction) {
		return Verdict{}
	}
	if r.Step == StagedConfig || steps.BeingChanged(d.Next, r.Machine) {
		return Verdict{} // This starts nothing.
	}
	for _, m := range d.In.Cluster.Machines {
		if steps.BeingChanged(d.Next, m.Metadata.Name) {
			return waitf("machines change one at a time while workloads are worse, and %s is first", m.Metadata.Name)
		}
	}
	return Verdict{}
}

// componentOf returns the component of the step Kubernetes, and "" for any other.
func componentOf(r Request) string {
	if r.Step != Kubernetes {
		return ""
	}
	return string(r.Component)
}

// checkStranding holds the steps that can give a machine the labels and taints in Git.
func checkStranding(d *steps.Decision, r Request) Verdict {
	t := d.Next.Trial
	if r.Step == Kubernetes || !trial.WouldStrand(t, r.Machine) {
		return Verdict{}
	}
	cannotWait := r.drained() || r.Step == StagedConfig
	if cannotWait || t.Stranding.Phase == clusterstate.StrandingNoNode {
		return stopf("%s", t.Stranding.Message)
	}
	return waitf("%s", t.Stranding.Message)
}

// checkRead changes no machine without a baseline, and takes no failed read for a pass.
func checkRead(d *steps.Decision, r Request) Verdict {
	t := d.Next.Trial
	if t == nil || t.Unread == nil {
		return Verdict{}
	}
	v := waitf("the workloads cannot be read: %s", t.Unread.Problem)
	limit := d.In.Cluster.Object.Spec.Rollout.Workloads.Limit()
	if r.drained() {
		limit = d.In.Timing.Patience
	}
	if trial.Age(d, t.Unread.Since) >= limit {
		v.Outcome = Stop
	}
	return v
}

func checkCompared(d *steps.Decision, _ Request) Verdict {
	if !trial.Compared(d) {
		return waitf("the workloads are being compared")
	}
	return Verdict{}
}

// checkPodsStarted gives a starting machine time to run its pods, or the baseline of a live change would not have them.
// Every other change waits for a healthy machine anyway.
func checkPodsStarted(d *steps.Decision, r Request) Verdict {
	name := r.Machine
	if r.Step != Config || d.In.Seen[name].Config.NeedsReboot {
		return Verdict{}
	}
	if trial.HasReached(d.Next.Trial, name) || prepared(d, name) {
		return Verdict{}
	}
	if core.RecentlyUnhealthy(d.In, d.Next, name) {
		return waitf("%s is starting, and its pods must run before its workloads are recorded", name)
	}
	return Verdict{}
}

// checkProbed lets the machine that tests a change start a pod first, so that an earlier fault is not blamed on the change.
func checkProbed(d *steps.Decision, r Request) Verdict {
	if first := trial.Probing(d); first != "" && first != r.Machine && r.Step != StagedConfig && !r.drained() {
		return waitf("%s goes first", first) // Its wait is short, and must not change the order.
	}
	if !sendsChange(d, r) || !checkTurn(d, r).Admitted() {
		return Verdict{}
	}
	reverts := partOf(r.Step) == clusterstate.PartConfig && trial.Reverts(d, r.Machine)
	if reverts || trial.ProbeFails(d.Next.Trial) {
		return Verdict{} // The timeout of a further probe must not delay a repair.
	}
	if trial.AwaitsProbe(d, r.Machine) {
		return waitf("a probe pod must start on %s before its change", r.Machine)
	}
	return Verdict{}
}

// sendsChange reports whether a step is the last one before a machine gets a config or a version. A change with a
// reboot has its probe during the drain, which costs no time.
func sendsChange(d *steps.Decision, r Request) bool {
	switch r.Step {
	case Config:
		return !d.In.Seen[r.Machine].Config.NeedsReboot && !slices.Contains(r.Exceptions, SignedReboot)
	case DrainedForConfig, DrainedForTalos, Kubernetes:
		return true
	}
	return false
}

// WhileDrained returns the function by which a drain asks whether its change may still follow.
func WhileDrained(d *steps.Decision, r Request) func() (refuse, wait diag.Message) {
	return func() (diag.Message, diag.Message) { return Ask(d, r).Split() }
}
