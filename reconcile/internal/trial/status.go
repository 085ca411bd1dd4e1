package trial

import (
	"cmp"
	"fmt"
	"strings"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// maxNamed is how many findings a message names.
const maxNamed = 3

// The reasons of the condition WorkloadsRegressed while it does not fail the applied commit.
const (
	reasonChangePending = "ChangePending"
	reasonReverted      = "Reverted"
)

// report keeps the condition of each machine that has reported findings.
func report(d *steps.Decision) {
	for name, memory := range d.Next.Machines {
		outdated := d.In.Previous() != nil && len(d.Plan.Actions) == 0 && !steps.BeingChanged(d.Next, name)
		if outdated || memory.Removed {
			core.DropCondition(memory, core.WorkloadsUnchecked)
			dropDoubts(memory)
		}
		v := regressionOf(d, name)
		if v.None() {
			core.DropCondition(memory, core.WorkloadsRegressed)
			continue
		}
		since := d.In.Timestamp()
		if had := core.FindCondition(memory, core.WorkloadsRegressed); had != nil {
			since = had.Since
		}
		condition := statefile.Condition{Type: core.WorkloadsRegressed, Status: true, Reason: v.Reason, Since: since}
		condition.SetMessage(v.Message)
		core.SetCondition(memory, condition)
	}
}

// regressionOf describes the reported findings of a machine, or returns the zero Verdict. Its reason is
// WorkloadsRegressed only if they fail the applied commit.
func regressionOf(d *steps.Decision, name string) core.Verdict {
	t := d.Next.Trial
	if t == nil {
		return core.Verdict{}
	}
	findings := xslices.Filter(findingsOf(t, name), func(f statefile.Finding) bool { return f.Phase.Reported() })
	if len(findings) == 0 {
		return core.Verdict{}
	}
	repairing := repairPending(d)
	if failing := xslices.Filter(findings, hasFailed); len(failing) > 0 && !repairing {
		return core.Verdictf(core.WorkloadsRegressed, "%s; %s", Describe(failing), holdRemedy(d, name, failing))
	}
	if comparedPhase(findings) == statefile.MachineReverted {
		return core.Verdictf(reasonReverted, "%s; %s", Describe(findings), revertedRemedy(d, name, findings))
	}
	if !repairing && comparedPhase(findings) == statefile.MachineChecking {
		return core.Verdictf(reasonChangePending, "%s", Describe(findings)).
			With(remedy.Do("wait up to %s for the latest change to repair that", core.FormatDuration(settings(d).Limit())))
	}
	return core.Verdictf(reasonChangePending, "%s; the next change goes to the affected machines first", Describe(findings)).
		With(pendingRemedies(d, name)...).With(acceptRemedy(findings))
}

// pendingRemedies say how a change that waits in Git reaches a machine.
func pendingRemedies(d *steps.Decision, name string) []remedy.Remedy {
	manual := d.In.Cluster.Object.Spec.Rollout.RebootPolicy() == schema.RebootsManual
	if manual && d.In.Seen[name].Config.NeedsReboot {
		return []remedy.Remedy{remedy.Run("ichor node reboot %s", name).As("reboot it with that change")}
	}
	return []remedy.Remedy{remedy.Do("wait for that change"), remedy.Apply.When("if there is no agent")}
}

// hasFailed reports whether a finding fails the commit once nothing is left that may repair it.
func hasFailed(f statefile.Finding) bool { return f.Phase == statefile.FindingFailed && !reverted(f) }

// Describe names the first few findings.
func Describe(findings []statefile.Finding) string {
	var texts []string
	for _, f := range findings[:min(len(findings), maxNamed)] {
		texts = append(texts, f.Message)
	}
	if more := len(findings) - maxNamed; more > 0 {
		texts = append(texts, fmt.Sprintf("%d more are worse", more))
	}
	return strings.Join(texts, "; ")
}

func ignoreRemedy(findings []statefile.Finding) remedy.Remedy {
	if len(worseIn(findings)) == 1 {
		return remedy.Edit("add %s to spec.rollout.workloads.ignore", findings[0].Name)
	}
	return remedy.Edit("add their names to spec.rollout.workloads.ignore")
}

func acceptRemedy(findings []statefile.Finding) remedy.Remedy {
	return remedy.Edit("set spec.rollout.workloads.accept to \"%.12s\"", findings[0].Commit).When("to continue from here")
}

func holdRemedy(d *steps.Decision, name string, findings []statefile.Finding) diag.Message {
	if _, responds := d.In.Observed(name); !responds {
		return diag.New(name+" is unreachable, and holds the other machines").
			With(remedy.Do("start it"), remedy.Edit("pause it"), remedy.Revert)
	}
	change := "the change"
	if held := commitHeldBy(d.Next.Trial, findings[0]); held != "" && held != d.In.Cluster.Commit {
		change = fmt.Sprintf("the earlier commit %.12s", held)
	}
	message := change + " goes no further until that recovers"
	if f := findings[0]; movesPods(f.Kind) && f.Symptom != statefile.SymptomElsewhere {
		message = change + " goes no further until such a pod works on " + name
	}
	remedies := []remedy.Remedy{remedy.Revert, remedy.Correct}
	if hasNoNode(findings[0]) { // A drain is the first thing that asks for new pods.
		remedies = append(remedies, remedy.Edit("revert an older commit").When("if that keeps new pods from starting"))
	}
	remedies = append(remedies, ignoreRemedy(findings), acceptRemedy(findings))
	return diag.New(message).With(remedies...)
}

func revertedRemedy(d *steps.Decision, name string, findings []statefile.Finding) diag.Message {
	if m := d.In.Cluster.Machine(name); m != nil && lacks(d, m, ConfigPart) {
		return diag.New("the change is reverted in Git, but " + name + " has yet to get that").
			With(pendingRemedies(d, name)...)
	}
	repair := remedy.Do("repair that")
	if seen := d.In.Seen[name]; older(seen.Config.Installer.Version, seen.TalosVersion) {
		repair = remedy.Run("ichor node upgrade %s --allow-downgrade", name)
	}
	return diag.New("the change is reverted, and holds no other machine").With(repair, ignoreRemedy(findings))
}

// MachineVerdict returns the status of a machine that is otherwise Ready, or the zero Verdict.
func MachineVerdict(d *steps.Decision, name string) core.Verdict {
	t := d.Next.Trial
	if t == nil || t.Machines[name] == nil {
		return core.Verdict{}
	}
	switch t.Machines[name].Phase {
	case statefile.MachinePassed, statefile.MachineAccepted, statefile.MachineReverted:
		return core.Verdict{}
	}
	if v := regressionOf(d, name); v.Reason == core.WorkloadsRegressed {
		return v
	}
	if v := UnreadVerdict(d); !v.None() {
		return v
	}
	detail := cmp.Or(Describe(findingsOf(t, name)), "they are being compared")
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
	if t == nil || t.Phase == statefile.TrialClosed {
		return core.Verdict{}
	}
	if t.Unread != nil {
		return core.Verdictf(core.ReasonCheckingWorkloads, "waiting to read the workloads: %s", t.Unread.Problem)
	}
	if t.Phase == statefile.TrialWaiting {
		return core.Verdict{}
	}
	return core.Verdictf(core.ReasonCheckingWorkloads, "watching the workloads for %s after the last change", core.FormatDuration(settlingTime(d)))
}
