package trial

import (
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A finding that a comparison no longer has may have recovered, or only be out of sight. This file tells the two apart.

// unobserved returns the findings that are neither worse now nor seen to be better.
func unobserved(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene) (kept []clusterstate.Finding) {
	for _, f := range t.Findings {
		node, _ := core.NodeOf(d.In, f.Machine)
		place := scene.Places[node.Name]
		switch {
		case f.Phase.Reported() && onlyScaledDown(t, scene, f):
			f.Message = diag.Newf("%s %s lacked pods, and no further one has started since it was scaled down", f.Kind, f.Name)
		case f.Symptom == clusterstate.SymptomElsewhere:
			// Until it is reported, pods that cannot be judged hold a change only while Ichor's own work hides them.
			if !f.Phase.Reported() && t.Phase != clusterstate.TrialWorking {
				continue
			}
			if compareOwnerOf(t, scene, f) != regression.Unknown {
				continue
			}
		case place.Standing != regression.Changed:
		case podsHaveLeft(d, t, scene, place, f):
			f.Message = diag.Newf("%s %s failed on %s, and none of its pods has run there for %s since", f.Kind, f.Name, f.Machine, duration.Format(settlingTime(d)))
		default:
			continue
		}
		f.Unobserved = true
		kept = append(kept, f)
	}
	return kept
}

func compareOwnerOf(t *clusterstate.Trial, scene regression.Scene, f clusterstate.Finding) regression.Result {
	b := xslices.Find(t.Baseline, func(b clusterstate.OwnerBaseline) bool { return regression.RefOf(b) == subjectOf(f) })
	if b == nil {
		return regression.Better
	}
	result, _ := scene.CompareOwner(*b)
	return result
}

// podsHaveLeft reports whether the pods of a reported finding have only left their machine, or were only just replaced.
func podsHaveLeft(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene, place regression.Place, f clusterstate.Finding) bool {
	if !f.Phase.Reported() || !movesPods(f.Kind) {
		return false
	}
	if reverted(f) || superseded(d, t, f) {
		return false
	}
	_, exists := scene.Owners[subjectOf(f)]
	hasPod := slices.ContainsFunc(scene.Nodes[place.Name].Pods, func(pod workload.Pod) bool {
		settled := place.Heartbeat.Sub(pod.Created) >= settlingTime(d)
		return pod.Owner == subjectOf(f) && !pod.Leaving && settled
	})
	return exists && !hasPod
}

// movesPods reports whether a kind is that of an owner whose pods can run on any machine.
func movesPods(kind string) bool {
	switch kind {
	case workload.Machine, workload.Registry, workload.Device, workload.CSIDriver, workload.DaemonSet:
		return false
	case workload.Check, workload.Runtime, workload.Scheduler, workload.Kernel:
		return false
	}
	return true
}

// superseded reports whether a finding's machine runs a newer config or version, and is therefore judged by what is
// true now. A live change that leaves alone every setting that the machine failed with does not count.
func superseded(d *steps.Decision, t *clusterstate.Trial, f clusterstate.Finding) bool {
	m := t.Machines[f.Machine]
	node, _ := core.NodeOf(d.In, f.Machine)
	rebooted := m.BootID != "" && m.BootID != node.BootID
	for _, sent := range m.Parts {
		if sent.Kind == clusterstate.PartConfig && sent.To != d.In.Seen[f.Machine].Config.ActiveSettings {
			continue // It was rolled back.
		}
		then := xslices.Find(f.Parts, func(p clusterstate.Part) bool { return nameOf(p) == nameOf(sent) })
		if then != nil && then.To == sent.To {
			continue
		}
		if rebooted || then != nil && replaces(sent, *then) {
			return true
		}
	}
	return false
}

// replaces reports whether a machine's part has changed a setting again since it was the earlier one.
func replaces(sent, earlier clusterstate.Part) bool {
	if sent.Kind != clusterstate.PartConfig || sent.To == earlier.From {
		return true
	}
	n := len(earlier.Lines)
	continues := len(sent.Lines) >= n && slices.Equal(sent.Lines[:n], earlier.Lines)
	return continues && core.ContainsAny(sent.Lines[n:], earlier.Lines)
}

// forgetEndedPods stops counting the pods that a kubelet ended under a config that has been superseded.
// Kubernetes has no reason to move one back.
func forgetEndedPods(d *steps.Decision, t *clusterstate.Trial) {
	for _, f := range t.Findings {
		m := t.Machines[f.Machine]
		if f.Symptom == clusterstate.SymptomElsewhere || m.Phase == clusterstate.MachineChanging {
			continue
		}
		if movesPods(f.Kind) && superseded(d, t, f) {
			m.Before = xslices.Filter(m.Before, func(w clusterstate.Workload) bool { return refOf(w) != subjectOf(f) })
		}
	}
}

// noteVanished marks a machine whose failing pods were removed before they had recovered or been reported,
// as by a scale-down. The change may then succeed without any evidence that such pods can work there.
func noteVanished(d *steps.Decision, t *clusterstate.Trial, scene regression.Scene, f clusterstate.Finding) {
	if f.Phase.Reported() || Age(d, f.Since) < d.In.Timing.Quiet {
		return
	}
	inBaseline := slices.ContainsFunc(t.Baseline, func(b clusterstate.OwnerBaseline) bool { return regression.RefOf(b) == subjectOf(f) })
	if !inBaseline || superseded(d, t, f) {
		return // A user has updated the workload or the machine.
	}
	var message diag.Message
	switch {
	case onlyScaledDown(t, scene, f):
		message = diag.Newf("pods of %s %s could not be created or scheduled after the change of %s, and were removed before they recovered", f.Kind, f.Name, f.Machine)
	case podsRemoved(d, scene, f):
		message = diag.Newf("pods of %s %s failed on %s after its change, and were removed before they recovered", f.Kind, f.Name, f.Machine)
	default:
		return
	}
	core.RaiseCondition(d.In, d.Next.Machines[f.Machine], core.FailingPodsVanished, message)
}

// podsRemoved reports whether a finding names pods, and its machine has none of them any more.
func podsRemoved(d *steps.Decision, scene regression.Scene, f clusterstate.Finding) bool {
	node, _ := core.NodeOf(d.In, f.Machine)
	remains := slices.ContainsFunc(scene.Nodes[node.Name].Pods, func(pod workload.Pod) bool { return slices.Contains(f.Pods, pod.Name) })
	return len(f.Pods) > 0 && !remains
}

// noteExcused marks the machines on which a pod still fails at the end of a change, although that holds nothing.
func noteExcused(d *steps.Decision, t *clusterstate.Trial) {
	scene := sceneOf(d, t)
	for _, b := range t.Baseline {
		if scene.Worse[regression.RefOf(b)] {
			continue // Its finding is reported.
		}
		for name, pod := range scene.Excused(b) {
			message := diag.Newf("a workload had fewer working pods at the end of the change than before: %s", pod)
			core.RaiseCondition(d.In, d.Next.Machines[name], core.FailingPodExcused, message)
		}
	}
}

// dropDoubts forgets what the previous change left in doubt, so that no later outcome repeats it.
func dropDoubts(memory *clusterstate.MachineState) {
	memory.Conditions.Drop(core.FailingPodsVanished)
	memory.Conditions.Drop(core.FailingPodExcused)
	memory.Conditions.Drop(core.NewPodsUntested)
}
