package trial

import (
	"cmp"
	"slices"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxNamed is how many findings a message names.
const maxNamed = 3

// The reasons of the condition WorkloadsRegressed while it does not fail the applied commit.
const (
	reasonChangePending = "ChangePending"
	reasonReverted      = "Reverted"
)

// report keeps the conditions of each machine that has findings.
func report(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		outdated := d.In.Previous() != nil && len(d.Plan.Actions) == 0 && !steps.BeingChanged(d.Next, name)
		if outdated || memory.Removed {
			memory.Conditions.Drop(core.WorkloadsUnchecked)
			dropDoubts(memory)
		}
		reportRegression(d, name, memory)
		reportWarning(d, name, memory)
	}
}

func reportRegression(d *steps.Decision, name string, memory *clusterstate.MachineState) {
	v := regressionOf(d, name)
	if v.None() {
		memory.Conditions.Drop(core.WorkloadsRegressed)
		return
	}
	memory.Conditions.Continue(v.Condition(core.WorkloadsRegressed, d.In.Timestamp()))
}

// reportWarning shows the findings of a machine that have outlasted a pod's usual start, until one is reported.
func reportWarning(d *steps.Decision, name string, memory *clusterstate.MachineState) {
	var findings []clusterstate.Finding
	if t := d.Next.Trial; t != nil {
		findings = findingsOf(t, name)
	}
	lasting := xslices.Filter(findings, func(f clusterstate.Finding) bool { return warrantsWarning(d, f) })
	if len(lasting) == 0 {
		lasting = alreadyWarned(memory, findings)
	}
	if len(lasting) == 0 || slices.ContainsFunc(findings, isReported) {
		memory.WorkloadsWarned = time.Time{}
		memory.Conditions.Drop(core.WorkloadsWorse)
		return
	}
	memory.WorkloadsWarned = cmp.Or(memory.WorkloadsWarned, d.In.Timestamp())
	core.RaiseCondition(d.In, memory, core.WorkloadsWorse, diag.Newf("%s; %s", Describe(lasting), advice(d, name, lasting)))
}

// regressionOf describes the reported findings of a machine, or returns the zero Verdict. Its reason is
// WorkloadsRegressed only if they fail the applied commit.
func regressionOf(d *steps.Decision, name string) core.Verdict {
	t := d.Next.Trial
	if t == nil {
		return core.Verdict{}
	}
	findings := xslices.Filter(findingsOf(t, name), isReported)
	if len(findings) == 0 {
		return core.Verdict{}
	}
	if failing := xslices.Filter(findings, hasFailed); len(failing) > 0 && !repairPending(d) {
		return core.Verdictf(core.WorkloadsRegressed, "%s; %s", Describe(failing), advice(d, name, failing))
	}
	if comparedPhase(findings) == clusterstate.MachineReverted {
		return core.Verdictf(reasonReverted, "%s; %s", Describe(findings), advice(d, name, findings))
	}
	return core.Verdictf(reasonChangePending, "%s; %s", Describe(findings), advice(d, name, findings))
}

func warrantsWarning(d *steps.Decision, f clusterstate.Finding) bool {
	return f.Phase == clusterstate.FindingOpen && Age(d, f.Since) >= d.In.Timing.Patience
}

// alreadyWarned returns the open findings that are older than a machine's warning. Another process may
// measure their age differently, and must not end a warning whose cause remains.
func alreadyWarned(memory *clusterstate.MachineState, findings []clusterstate.Finding) []clusterstate.Finding {
	return xslices.Filter(findings, func(f clusterstate.Finding) bool {
		return f.Phase == clusterstate.FindingOpen && f.Since.Before(memory.WorkloadsWarned)
	})
}

func isReported(f clusterstate.Finding) bool { return f.Phase.Reported() }

// hasFailed reports whether a finding fails the commit once nothing is left that may repair it.
func hasFailed(f clusterstate.Finding) bool {
	return f.Phase == clusterstate.FindingFailed && !reverted(f)
}

// Describe names the first few findings.
func Describe(findings []clusterstate.Finding) diag.Message {
	texts := xslices.Map(findings[:min(len(findings), maxNamed)], func(f clusterstate.Finding) diag.Message { return f.Message })
	if more := len(findings) - maxNamed; more > 0 {
		texts = append(texts, diag.Newf("%d more are worse", more))
	}
	return diag.Join(texts...)
}

// MachineVerdict returns the status of a machine that is otherwise Ready, or the zero Verdict.
func MachineVerdict(d *steps.Decision, name string) core.Verdict {
	t := d.Next.Trial
	if t == nil || t.Machines[name] == nil {
		return core.Verdict{}
	}
	switch t.Machines[name].Phase {
	case clusterstate.MachinePassed, clusterstate.MachineAccepted, clusterstate.MachineReverted:
		return core.Verdict{}
	}
	if v := regressionOf(d, name); v.Reason == core.WorkloadsRegressed {
		return v
	}
	if v := UnreadVerdict(d); !v.None() {
		return v
	}
	detail := cmp.Or(Describe(findingsOf(t, name)), diag.New("they are being compared"))
	if t.Unread != nil {
		detail = t.Unread.Problem
	}
	return core.Verdictf(core.ReasonCheckingWorkloads, "waiting for the workloads of %s to recover from its change: %s", name, detail)
}

// FailureVerdict returns the cluster's status while a finding fails the applied commit, or the zero Verdict.
func FailureVerdict(d *steps.Decision) core.Verdict {
	for _, f := range Holding(d.Next.Trial) {
		if hasFailed(f) && !repairPending(d) {
			return regressionOf(d, f.Machine)
		}
	}
	return core.Verdict{}
}

// UnreadVerdict returns the cluster's status once the workloads have been unreadable for the timeout, or the zero Verdict.
func UnreadVerdict(d *steps.Decision) core.Verdict {
	t := d.Next.Trial
	if t == nil || t.Unread == nil {
		return core.Verdict{}
	}
	if d.Etcd.ReadOnly() || Age(d, t.Unread.Since) < settings(d).Limit() {
		return core.Verdict{} // An alarm has its own status.
	}
	return core.Verdictf(core.WorkloadsUnchecked, "cannot read the workloads, so the change waits: %s", t.Unread.Problem).
		With(remedy.Do("let Ichor reach the Kubernetes API"), remedy.Edit("set spec.rollout.workloads.enabled to false"))
}

// SettlingVerdict keeps a cluster whose machines are all Ready from being Ready before the last comparison.
func SettlingVerdict(d *steps.Decision) core.Verdict {
	t := d.Next.Trial
	if t == nil || t.Phase == clusterstate.TrialClosed {
		return core.Verdict{}
	}
	if t.Unread != nil {
		return core.Verdictf(core.ReasonCheckingWorkloads, "waiting to read the workloads: %s", t.Unread.Problem)
	}
	if t.Phase == clusterstate.TrialWaiting {
		return core.Verdict{}
	}
	return core.Verdictf(core.ReasonCheckingWorkloads, "watching the workloads for %s after the last change", duration.Format(settlingTime(d)))
}
