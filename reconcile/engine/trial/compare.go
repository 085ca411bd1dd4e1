package trial

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// maxFindings bounds the findings that hold a change. Further ones are recorded as these end.
const maxFindings = 200

// Compared reports whether the record reflects the workloads and the work of this decision.
func Compared(d *steps.Decision) bool {
	if d.Comparison == nil || !d.Comparison.Answered {
		return false
	}
	return !slices.ContainsFunc(d.Comparison.Changing, func(name string) bool { return changeEnded(d, name) })
}

// Compare compares all changed machines with the baseline, unless this decision has done so. It does so
// again once a machine has finished, so that the next one can start in the same decision.
func Compare(d *steps.Decision) {
	if Compared(d) || d.Comparison != nil && !d.Comparison.Answered {
		return
	}
	t := recordOf(d)
	endChanges(d, t)
	d.Comparison = &steps.Comparison{Changing: inPhase(t, clusterstate.MachineChanging)}
	unproved := slices.Concat(inPhase(t, clusterstate.MachineChecking), inPhase(t, clusterstate.MachineFailed), inPhase(t, clusterstate.MachineReverted))
	query := queryFor(d, t, unproved).Merge(kernelQuery(d, t))
	if anyRelabelingEvicts(d) {
		query.Placements = true
		query.Operators = true
	}
	switch ask(d, query) {
	case requested:
		return
	case unreadable:
		t.Unread = cmp.Or(t.Unread, &clusterstate.Unread{Since: d.In.Timestamp(), Problem: diag.New(readProblem(d)), Commit: t.Commit})
	case read:
		t.Unread = nil
		scene := sceneOf(d, t)
		compare(d, t, scene)
		t.Stranding = predictStranding(d, t.Stranding, scene)
	}
	d.Comparison.Answered = true
}

// recordOf returns the cluster's record. It creates a closed one if there is none.
func recordOf(d *steps.Decision) *clusterstate.Trial {
	if d.Next.Trial == nil {
		d.Next.Trial = &clusterstate.Trial{Phase: clusterstate.TrialClosed, Since: d.In.Timestamp()}
	}
	return d.Next.Trial
}

// changeEnded is false for a machine that its change has broken, which the stopped work holds and reports.
func changeEnded(d *steps.Decision, name string) bool {
	if steps.BeingChanged(d.Next, name) {
		return false
	}
	return core.Stopped(d.Next.FlightOf(name)).None() || core.RunsReady(d.In.Seen[name])
}

// endChanges starts the check of each machine whose change has ended.
func endChanges(d *steps.Decision, t *clusterstate.Trial) {
	for _, name := range inPhase(t, clusterstate.MachineChanging) {
		if !changeEnded(d, name) {
			continue
		}
		t.Machines[name].Phase = clusterstate.MachineChecking
		t.Machines[name].PassedHold = false
		if len(t.Machines[name].Parts) == 0 && len(findingsOf(t, name)) == 0 {
			delete(t.Machines, name) // It was only drained.
		}
	}
}

func compare(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene) {
	dropReplaced(t, scene)
	for n, b := range t.Baseline {
		t.Baseline[n] = scene.Improve(b)
	}
	forgetEndedPods(d, t)
	current := slices.Concat(worseNow(d, t, scene), unobserved(d, t, scene))
	current = append(current, checkKernel(d, t)...)
	current = append(current, checkProbes(d, t, scene, current)...)
	before := t.Findings
	t.Findings = carryOver(d, t, scene, current)
	noteKernel(d, t)
	noteRecovery(d, t, before)
	byMachine := map[string][]clusterstate.Finding{}
	for n := range t.Findings {
		f := &t.Findings[n]
		followWorking(t, scene, f)
		f.Phase = nextFindingPhase(f.Phase, factsOf(d, t, *f))
		byMachine[f.Machine] = append(byMachine[f.Machine], *f)
	}
	overflows := len(Holding(t)) >= maxFindings
	for name, m := range t.Machines {
		if m.Phase == clusterstate.MachineChanging || m.Phase == clusterstate.MachineAccepted {
			continue
		}
		phase := comparedPhase(byMachine[name])
		if phase == clusterstate.MachinePassed && m.Phase != clusterstate.MachinePassed {
			if overflows {
				continue
			}
			node, _ := core.NodeOf(d.In, name)
			*m = clusterstate.TrialMachine{
				Parts: m.Parts, Edits: m.Edits, Commit: m.Commit, Probe: m.Probe,
				PassedAt: cmp.Or(m.PassedAt, scene.Now), Before: scene.Plugins(node.Name, m.Before),
			}
		}
		m.Phase = phase
	}
}

// noteRecovery starts the settling time again when a lasting finding ends. Its pods may only have been
// replaced by ones that have yet to fail. In a cluster where that happens all the time, it stops after a while.
func noteRecovery(d *steps.Decision, t *clusterstate.Trial, before []clusterstate.Finding) {
	waitedEnough := Age(d, t.Since) >= settlingTime(d)+2*d.In.Timing.ComeBack
	for _, f := range before {
		persists := slices.ContainsFunc(t.Findings, func(now clusterstate.Finding) bool { return keyOf(now) == keyOf(f) })
		if persists || Age(d, f.Since) < 2*d.In.Timing.Quiet {
			continue
		}
		if f.Phase.Reported() || !waitedEnough {
			t.Recovered = d.In.Timestamp()
		}
	}
}

// dropReplaced forgets the owners that users have deleted or updated. A machine that has yet to
// pass still needs the pods of an updated DaemonSet.
func dropReplaced(t *clusterstate.Trial, scene regression.Scene) {
	followSync(t, scene)
	for _, b := range t.Baseline {
		if _, exists := scene.Owners[regression.RefOf(b)]; b.Kind == workload.DaemonSet && !exists {
			dropPlugins(t, scene)
		}
	}
	t.Baseline = xslices.Filter(t.Baseline, func(b clusterstate.OwnerBaseline) bool { return !scene.Replaced(b) })
}

// dropPlugins stops expecting devices and drivers after the deletion of a DaemonSet, unless their loss has been
// reported. Nothing says which DaemonSet registers one.
func dropPlugins(t *clusterstate.Trial, scene regression.Scene) {
	for _, m := range t.Machines {
		m.Before = xslices.Filter(m.Before, func(w clusterstate.Workload) bool {
			isPlugin := w.Kind == workload.Device || w.Kind == workload.CSIDriver
			return !isPlugin || scene.Reported[refOf(w)]
		})
	}
}

// followSync keeps the baseline of the owners that the manifest sync updates, because that update is a part of the change.
func followSync(t *clusterstate.Trial, scene regression.Scene) {
	if t.Sync == clusterstate.SyncNone {
		return
	}
	for n, b := range t.Baseline {
		if owner := scene.Owners[regression.RefOf(b)]; owner.FromManifests {
			t.Baseline[n].Template = owner.Template
		}
	}
}

// worseNow returns what is seen to be worse, without phases. It can name one thing more than once.
func worseNow(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene) (found []clusterstate.Finding) {
	for _, name := range slices.Sorted(maps.Keys(t.Machines)) {
		m := t.Machines[name]
		if m.Phase != clusterstate.MachineChanging && m.Phase != clusterstate.MachineAccepted {
			found = append(found, checkHealth(d, t, name)...)
		}
		node, _ := core.NodeOf(d.In, name)
		if place := scene.Places[node.Name]; place.Standing == regression.Changed {
			found = append(found, scene.CompareNode(place, m)...)
			found = append(found, checkPulls(d, t, name)...)
		}
	}
	for _, b := range t.Baseline {
		_, worse := scene.CompareOwner(b)
		found = append(found, worse...)
	}
	return found
}

// checkHealth keeps a machine that worked before its change from passing while it is down, because the
// change may be the cause. A machine on which pods had begun to fail has not passed.
func checkHealth(d *steps.Decision, t *clusterstate.Trial, name string) []clusterstate.Finding {
	worked := slices.ContainsFunc(t.Machines[name].Before, func(w clusterstate.Workload) bool { return w.Kind == workload.Machine })
	unproved := slices.ContainsFunc(t.Findings, func(f clusterstate.Finding) bool {
		return f.Machine == name && f.Symptom != clusterstate.SymptomElsewhere && !f.Phase.Reported()
	})
	if !worked && !unproved || settings(d).Ignores(name) {
		return nil
	}
	why := core.Unhealthy(d.In, d.Next, name)
	if why == "" && runsPods(d, name) {
		return nil
	}
	message := fmt.Sprintf("%s is not healthy after its change: %s", name, cmp.Or(why, "its Node is not Ready"))
	if _, responds := d.In.Observed(name); !responds {
		message = name + " went down before it had passed the check"
	}
	return []clusterstate.Finding{{
		Machine: name, Kind: workload.Machine, Name: name, Symptom: clusterstate.SymptomFails, Message: diag.New(message),
		Unobserved: offOnRequest(d, name), // It then holds the change, but fails no commit.
	}}
}

// offOnRequest reports whether a signed operation has shut a machine down.
func offOnRequest(d *steps.Decision, name string) bool {
	return slices.ContainsFunc(d.Next.Operations, func(op *clusterstate.OperationState) bool {
		return op.Target == name && op.Phase == clusterstate.OperationShutDown
	})
}

// healthOf is the entry of a baseline which says that the machine itself worked.
func healthOf(name string) clusterstate.Workload {
	return clusterstate.Workload{Kind: workload.Machine, Name: name}
}

// AwaitsTimeout reports whether the workloads hold a change, and still have time to recover. t may be nil.
func AwaitsTimeout(t *clusterstate.Trial) bool {
	return slices.ContainsFunc(Holding(t), func(f clusterstate.Finding) bool {
		if f.Phase.Reported() {
			return f.Phase == clusterstate.FindingRetrying
		}
		return !f.Unobserved
	})
}
