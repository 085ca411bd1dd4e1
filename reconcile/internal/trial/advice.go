package trial

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/diag"
	"ichor.maesh.dev/internal/remedy"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/reconcile/internal/steps"
	"ichor.maesh.dev/statefile"
)

// advice says what the findings of a machine hold, and how a person can end that.
func advice(d *steps.Decision, name string, findings []statefile.Finding) diag.Message {
	t := d.Next.Trial
	holding := xslices.Filter(findings, func(f statefile.Finding) bool { return !reverted(f) })
	if len(holding) == 0 {
		return adviceAfterRevert(d, name, findings)
	}
	held := fmt.Sprintf("commit %.12s", commitHeldBy(t, holding[0]))
	if _, responds := d.In.Observed(name); !responds {
		return diag.Newf("%s is unreachable, so %s goes no further", name, held).
			With(remedy.Do("start it"), remedy.Revert, acceptRemedy(d, holding))
	}
	until := "that recovers"
	if f := holding[0]; movesPods(f.Kind) && f.Symptom != statefile.SymptomElsewhere {
		until = "such a pod works on " + name
	}
	hold := diag.Newf("%s goes no further until %s", held, until)
	return diag.Join(hold, unusedAccept(d), hiddenBy(d, holding), possibleRepair(d, name, holding)).With(choices(d, holding)...)
}

// unusedAccept says that the value of workloads.accept does not end this hold, or returns diag.None.
func unusedAccept(d *steps.Decision) diag.Message {
	spec := settings(d)
	if spec == nil || spec.Accept == "" || AcceptsHold(d.In, d.Next.Trial) {
		return diag.None
	}
	return diag.New("the present value of workloads.accept does not cover this hold")
}

// hiddenBy names a machine that is down while no finding can be judged, or returns diag.None.
func hiddenBy(d *steps.Decision, findings []statefile.Finding) diag.Message {
	if slices.ContainsFunc(findings, func(f statefile.Finding) bool { return !f.Unobserved || f.Symptom != statefile.SymptomElsewhere }) {
		return diag.None
	}
	for _, m := range d.In.Cluster.Machines {
		name := m.Metadata.Name
		if isDown(d, name) && !steps.BeingChanged(d.Next, name) {
			return diag.Newf("the missing pods may only be those of %s, which is down", name).With(remedy.Do("start %s", name))
		}
	}
	return diag.None
}

// possibleRepair describes the change that may yet repair the findings, or returns diag.None.
func possibleRepair(d *steps.Decision, name string, findings []statefile.Finding) diag.Message {
	if repairPending(d) {
		return pendingChange(d, nextToRepair(d, name), "a change that may repair it")
	}
	t := d.Next.Trial
	sentSince := t.Commit != commitHeldBy(t, findings[0])
	if sentSince && !slices.ContainsFunc(findings, hasFailed) {
		return diag.Newf("commit %.12s has been sent since, and may still repair it", t.Commit)
	}
	return diag.None
}

// nextToRepair returns a machine that has yet to get a change which passes the hold. It prefers the affected one.
func nextToRepair(d *steps.Decision, affected string) string {
	if awaitsRepair(d, affected) {
		return affected
	}
	for _, m := range d.In.Cluster.Machines {
		if awaitsRepair(d, m.Metadata.Name) {
			return m.Metadata.Name
		}
	}
	return "" // Only Kubernetes components or manifests are left.
}

// pendingChange says why a machine has yet to get a change. Its remedies are those of admission's refusal.
func pendingChange(d *steps.Decision, name, change string) diag.Message {
	refusal := d.Plan.Waits.Refusal(name)
	if name == "" || len(refusal.Remedies()) == 0 {
		return diag.Newf("%s is being rolled out", change)
	}
	return diag.Newf("%s has yet to get %s: %s", name, change, refusal)
}

// choices are the ways in which a person can end a hold.
func choices(d *steps.Decision, findings []statefile.Finding) []remedy.Remedy {
	remedies := []remedy.Remedy{remedy.Revert, remedy.Correct}
	if hasNoNode(findings[0]) { // A drain is the first thing that asks for new pods.
		remedies = append(remedies, remedy.Edit("revert the older commit").When("if an older commit keeps new pods from starting"))
	}
	return append(remedies, acceptRemedy(d, findings), ignoreRemedy(findings))
}

func adviceAfterRevert(d *steps.Decision, name string, findings []statefile.Finding) diag.Message {
	t := d.Next.Trial
	change := fmt.Sprintf("commit %.12s", commitHeldBy(t, findings[0]))
	if m := d.In.Cluster.Machine(name); m != nil && lacks(d, m, ConfigPart) {
		return orWait(d, pendingChange(d, name, "the revert of "+change))
	}
	message := diag.Join(diag.Newf("%s is reverted, and holds no other machine", change), hiddenBy(d, findings))
	if seen := d.In.Seen[name]; older(seen.Config.Installer.Version, seen.TalosVersion) {
		message = message.With(remedy.Run("ichor node upgrade %s --allow-downgrade", name))
	} else if comparedPhase(findings) == statefile.MachineReverted {
		message = message.With(remedy.Do("repair that"))
	} else {
		message = orWait(d, message)
	}
	return message.With(acceptRemedy(d, findings), ignoreRemedy(findings))
}

// orWait advises waiting if nobody has to act.
func orWait(d *steps.Decision, message diag.Message) diag.Message {
	if len(message.Remedies()) > 0 {
		return message
	}
	if d.In.Foreground {
		return message.With(remedy.Apply.When("to see whether the workloads recover"))
	}
	return message.With(remedy.Do("wait for the workloads to recover"))
}

func ignoreRemedy(findings []statefile.Finding) remedy.Remedy {
	names := "their names"
	if len(worseIn(findings)) == 1 {
		names = findings[0].Name
	}
	return remedy.Edit("add %s to spec.rollout.workloads.ignore", names).When("if the loss is intended on every machine")
}
