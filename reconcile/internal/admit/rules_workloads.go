package admit

import (
	"slices"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/reconcile/internal/trial"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// drained reports whether the machine has been admitted and cordoned. It must not wait for long, so
// Stop then means that it is uncordoned and returns to the queue.
func (r Request) drained() bool { return r.Step == DrainedForConfig || r.Step == DrainedForTalos }

// checkWorkloads holds a machine while anything is worse than before the change.
func checkWorkloads(d *steps.Decision, r Request) Verdict {
	for _, f := range trial.Holding(d.Next.Trial) {
		if precedesCorrection(d.Next.Trial, r, f) {
			continue
		}
		// A pod that has started may depend on one that cannot leave the drained machine.
		if r.drained() && !f.Phase.Reported() && f.Symptom != statefile.SymptomNotStarted {
			continue
		}
		return heldBy(d, r, f)
	}
	return Verdict{}
}

func heldBy(d *steps.Decision, r Request, f statefile.Finding) Verdict {
	if f.Phase.Reported() {
		return stopf("workloads are worse since %s changed", f.Machine)
	}
	v := waitf("the workloads of %s must recover first", f.Machine)
	if r.drained() {
		v = waitf("waiting for the pods of %s to start on %s", r.Machine, f.Machine)
	}
	stuck := f.Symptom == statefile.SymptomNotStarted && trial.Age(d, f.Since) >= d.In.Timing.Patience
	if stuck && (r.drained() || r.Step == StagedConfig) {
		v.Outcome = Stop
	}
	return v
}

// precedesCorrection reports whether the version skew policy requires a step before the finding's
// machine can get a newer Kubernetes version, as the API servers precede every kubelet.
func precedesCorrection(t *statefile.Trial, r Request, f statefile.Finding) bool {
	if r.Step != Kubernetes || !trial.AwaitsCorrection(t, f.Machine, statefile.PartKubernetes) {
		return false
	}
	position := func(c talos.Component) int { return slices.Index(core.KubernetesComponents, c) }
	var suspects []int
	for _, p := range f.Parts {
		if p.Kind == statefile.PartKubernetes {
			suspects = append(suspects, position(talos.Component(p.Component)))
		}
	}
	if len(suspects) == 0 {
		return r.Component != talos.Kubelet
	}
	return position(r.Component) < slices.Max(suspects)
}

// keyBootPrecedesCorrection reports whether a machine lacks only the second boot for its disk keys,
// while another awaits a corrected config. That config is not staged before this boot.
func keyBootPrecedesCorrection(d *steps.Decision, name string) bool {
	view := d.In.Seen[name].Config
	if view.Active != view.Wanted || !core.AwaitsKeyBoot(d.Next.Machines[name]) {
		return false
	}
	t := d.Next.Trial
	return slices.ContainsFunc(trial.Holding(t), func(f statefile.Finding) bool {
		return trial.AwaitsCorrection(t, f.Machine, statefile.PartConfig)
	})
}

// checkCorrection tests a correction like any change: what it breaks itself holds it. The damage that it
// is meant to repair does not, because that may last until every damaged machine has the correction.
func checkCorrection(d *steps.Decision, r Request) Verdict {
	if !slices.Contains(r.Exceptions, Correction) || r.drained() {
		return Verdict{}
	}
	t := d.Next.Trial
	for _, f := range trial.Holding(t) {
		if f.Machine == r.Machine || slices.Contains(f.On, r.Machine) {
			continue
		}
		// An unchanged machine would also get whatever fails on the changed one.
		unchanged := r.Machine != "" && t.Machines[r.Machine] == nil
		if unchanged && f.Symptom != statefile.SymptomElsewhere {
			return heldBy(d, r, f)
		}
		if trial.WouldSpread(t, f, r.Machine, partOf(r.Step)) && !precedesCorrection(t, r, f) {
			return heldBy(d, r, f)
		}
		if configMayRepairBoth(t, r, f) {
			continue
		}
		if f.Commit == d.In.Cluster.Commit && !trial.AwaitsCorrection(t, f.Machine, partOf(r.Step)) {
			return heldBy(d, r, f)
		}
	}
	return Verdict{}
}

// configMayRepairBoth reports whether a damaged machine asks for its config, and the finding's machine was
// damaged without one. They would otherwise wait for each other.
func configMayRepairBoth(t *statefile.Trial, r Request, f statefile.Finding) bool {
	if partOf(r.Step) != statefile.PartConfig || !trial.Regressed(t, r.Machine) {
		return false
	}
	other := t.Machines[f.Machine]
	if other == nil {
		return false
	}
	return !slices.ContainsFunc(other.Parts, func(p statefile.Part) bool { return p.Kind == statefile.PartConfig })
}

// checkStranding holds the steps that can give a machine the labels and taints in Git.
func checkStranding(d *steps.Decision, r Request) Verdict {
	t := d.Next.Trial
	if r.Step == Kubernetes || !trial.WouldStrand(t, r.Machine) {
		return Verdict{}
	}
	cannotWait := r.drained() || r.Step == StagedConfig
	if cannotWait || t.Stranding.Phase == statefile.StrandingNoNode {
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

// WhileDrained returns the function by which a drain asks whether its change may still follow.
func WhileDrained(d *steps.Decision, r Request) func() (refuse, wait diag.Message) {
	return func() (diag.Message, diag.Message) { return Ask(d, r).Split() }
}
