package trial

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// advice says what the findings of a machine hold, and how a person can end that.
func advice(d *steps.Decision, name string, findings []clusterstate.Finding) diag.Message {
	return d.PastPause(name, adviceWithoutPause(d, name, findings))
}

func adviceWithoutPause(d *steps.Decision, name string, findings []clusterstate.Finding) diag.Message {
	t := d.Next.Trial
	holding := xslices.Filter(findings, func(f clusterstate.Finding) bool { return !reverted(f) })
	if len(holding) == 0 || revertedInGit(d, holding) {
		return adviceAfterRevert(d, name, findings)
	}
	held := describeHeld(d, holding[0])
	stops := "goes no further"
	if !anyAwaits(t, commitHeldBy(t, holding[0])) {
		stops = "stays held"
		held += ", which all of its machines already have,"
	}
	if _, responds := d.In.Observed(name); !responds {
		return diag.Newf("%s is unreachable, so %s %s", name, held, stops).
			With(remedy.Do("start it"), remedy.Revert, remedy.Correct, acceptRemedy(d, holding))
	}
	until := "that recovers"
	if f := holding[0]; movesPods(f.Kind) && f.Symptom != clusterstate.SymptomElsewhere {
		until = "such a pod works on " + name
	}
	if holding[0].Kind == workload.Kernel {
		until = "that setting changes in Git"
	}
	hold := diag.Newf("%s %s until %s", held, stops, until)
	// The revert precedes the exits of a wait, because the change that waits may be no repair.
	message := diag.Join(hold, unusedAccept(d), hiddenBy(d, holding)).With(remedy.Revert, remedy.Correct)
	return diag.Join(message, possibleRepair(d, name, holding)).With(choices(d, holding)...)
}

// describeHeld names the commit that made the change which a finding holds.
func describeHeld(d *steps.Decision, f clusterstate.Finding) string {
	held := commitHeldBy(d.Next.Trial, f)
	return fmt.Sprintf("commit %.12s", cmp.Or(d.In.Workloads.Origins[held], held))
}

// revertedInGit reports whether no commit is left to revert. The findings still hold, if other changes have come too.
func revertedInGit(d *steps.Decision, findings []clusterstate.Finding) bool {
	return !slices.ContainsFunc(findings, func(f clusterstate.Finding) bool {
		return !slices.Contains(d.In.Workloads.Reverted, commitHeldBy(d.Next.Trial, f))
	})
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
func hiddenBy(d *steps.Decision, findings []clusterstate.Finding) diag.Message {
	if slices.ContainsFunc(findings, func(f clusterstate.Finding) bool { return !f.Unobserved || f.Symptom != clusterstate.SymptomElsewhere }) {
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
func possibleRepair(d *steps.Decision, name string, findings []clusterstate.Finding) diag.Message {
	if why := d.WhyUnchanged(name); why != diag.None {
		return why
	}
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

// pendingChange says why a machine has yet to get a change, with the exits of its wait. name may be "".
func pendingChange(d *steps.Decision, name, change string) diag.Message {
	why := cmp.Or(d.WhyUnchanged(name), d.Plan.Waits.Of(name), d.Verdicts[name].Message)
	if name == "" || why == diag.None {
		return diag.Newf("%s is being rolled out", change)
	}
	return diag.Newf("%s has yet to get %s: %s", name, change, why)
}

// choices are the ways in which a person can end a hold without a revert of its commit.
func choices(d *steps.Decision, findings []clusterstate.Finding) []remedy.Remedy {
	var remedies []remedy.Remedy
	if hasNoNode(findings[0]) { // A drain is the first thing that asks for new pods.
		remedies = append(remedies, remedy.Edit("revert the older commit").When("if an older commit keeps new pods from starting"))
	}
	return append(remedies, acceptOrIgnore(d, findings)...)
}

func adviceAfterRevert(d *steps.Decision, name string, findings []clusterstate.Finding) diag.Message {
	change := describeHeld(d, findings[0])
	if m := d.In.Cluster.Machine(name); m != nil && lacks(d, m, ConfigPart) {
		return orWait(d, pendingChange(d, name, "the revert of "+change))
	}
	state := diag.Newf("%s is reverted, and holds no other machine", change)
	if !reverted(findings[0]) {
		state = diag.Newf("%s is reverted, and the changes that came with that go no further", change)
	}
	message := diag.Join(state, hiddenBy(d, findings))
	switch seen := d.In.Seen[name]; {
	case older(seen.Config.Installer.Version, seen.TalosVersion):
		message = message.With(remedy.Run("ichor node upgrade %s --allow-downgrade", name))
	case older(imagename.ReleaseOf(seen.Config.Targets.Kubelet), imagename.ReleaseOf(seen.Config.Images.Kubelet)):
		message = diag.Newf("%s; %s keeps its Kubernetes version, which Ichor never lowers", message, name).
			With(remedy.Edit("set kubernetesVersion to a later release that works"))
	case comparedPhase(findings) != clusterstate.MachineChecking:
		message = message.With(remedy.Do("repair that"))
	default:
		message = orWait(d, message)
	}
	return message.With(acceptOrIgnore(d, findings)...)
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

// acceptOrIgnore returns the ways to live with a loss. A machine that is down is never an intended one.
func acceptOrIgnore(d *steps.Decision, findings []clusterstate.Finding) []remedy.Remedy {
	remedies := []remedy.Remedy{acceptRemedy(d, findings)}
	ignorable := xslices.Filter(findings, func(f clusterstate.Finding) bool { return f.Kind != workload.Machine })
	if len(ignorable) == 0 {
		return remedies
	}
	names := "the workloads' names"
	if len(worseIn(ignorable)) == 1 {
		names = ignorable[0].Name
	}
	return append(remedies, remedy.Edit("add %s to spec.rollout.workloads.ignore", names).When("if the loss is intended on every machine"))
}
