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
			With(remedy.Do("start it"), remedy.Edit("pause it"), remedy.Revert, acceptRemedy(d, holding))
	}
	until := "that recovers"
	if f := holding[0]; movesPods(f.Kind) && f.Symptom != statefile.SymptomElsewhere {
		until = "such a pod works on " + name
	}
	hold := diag.Newf("%s goes no further until %s", held, until)
	return diag.Join(hold, possibleRepair(d, name, holding)).With(choices(d, holding)...)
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
		remedies = append(remedies, remedy.Edit("revert an older commit").When("if that keeps new pods from starting"))
	}
	return append(remedies, acceptRemedy(d, findings), ignoreRemedy(findings))
}

func adviceAfterRevert(d *steps.Decision, name string, findings []statefile.Finding) diag.Message {
	t := d.Next.Trial
	change := fmt.Sprintf("commit %.12s", commitHeldBy(t, findings[0]))
	if m := d.In.Cluster.Machine(name); m != nil && lacks(d, m, ConfigPart) {
		return orWait(pendingChange(d, name, "the revert of "+change))
	}
	message := diag.Newf("%s is reverted, and holds no other machine", change)
	if seen := d.In.Seen[name]; older(seen.Config.Installer.Version, seen.TalosVersion) {
		message = message.With(remedy.Run("ichor node upgrade %s --allow-downgrade", name))
	} else if comparedPhase(findings) == statefile.MachineReverted {
		message = message.With(remedy.Do("repair that"))
	} else {
		message = orWait(message)
	}
	return message.With(acceptRemedy(d, findings), ignoreRemedy(findings))
}

// orWait advises waiting if nobody has to act.
func orWait(message diag.Message) diag.Message {
	if len(message.Remedies()) > 0 {
		return message
	}
	return message.With(remedy.Do("wait for the workloads to recover"), remedy.Apply.When("if there is no agent"))
}

func ignoreRemedy(findings []statefile.Finding) remedy.Remedy {
	names := "their names"
	if len(worseIn(findings)) == 1 {
		names = findings[0].Name
	}
	return remedy.Edit("add %s to spec.rollout.workloads.ignore", names).When("if the loss is intended on every machine")
}
