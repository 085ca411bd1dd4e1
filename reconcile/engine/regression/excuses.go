package regression

import (
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/statefile/clusterstate"
)

// failingPod is a pod that does not work.
type failingPod struct {
	workload.Pod
	// unscheduled is its position, from 1, among its owner's pods that have no Node. cordoned is OwnerBaseline.Cordoned.
	unscheduled, cordoned int
}

// excuse is a reason why a failing pod is not counted as worse.
type excuse struct {
	// applies is the scope: it selects the pods.
	applies func(Scene, failingPod) bool
	// result is Unknown if the excuse hides whether the pod would work. It then ends no reported finding.
	result Result
}

// excuses has every excuse of a single pod. The first that applies decides.
var excuses = []excuse{
	{Scene.onAcceptedNode, Better},
	{Scene.onDownNode, Unknown},
	{Scene.onChangingNode, Unknown},
	{Scene.beingMoved, Unknown},
	{Scene.lostItsRoom, Unknown},
	{Scene.leftCordonedNode, Unknown},
	{Scene.inOldCrashLoop, Better},
}

// excuseFor returns nil for a pod that counts.
func (s Scene) excuseFor(pod failingPod) *excuse {
	return xslices.Find(excuses, func(e excuse) bool { return e.applies(s, pod) })
}

func (s Scene) isOn(pod workload.Pod, standing Standing) bool {
	return pod.Node != "" && s.Places[pod.Node].Standing == standing
}

// onLostNode reports whether a pod's Node is outside the comparison for longer than a change takes.
func (s Scene) onLostNode(pod workload.Pod) bool { return s.isOn(pod, Down) || s.isOn(pod, Accepted) }

func (s Scene) onAcceptedNode(pod failingPod) bool { return s.isOn(pod.Pod, Accepted) }

func (s Scene) onDownNode(pod failingPod) bool { return s.isOn(pod.Pod, Down) }

func (s Scene) onChangingNode(pod failingPod) bool { return s.isOn(pod.Pod, Changing) }

// beingMoved selects the replacements of a running drain, which may depend on a pod that cannot leave the drained
// machine. On a changed machine they must at least start, because only that shows a fault of its storage.
func (s Scene) beingMoved(pod failingPod) bool {
	if s.isOn(pod.Pod, Changed) && !pod.Started {
		return false
	}
	since, displaced := s.Displaced[pod.Owner]
	return displaced && !pod.Created.Before(since)
}

// lostItsRoom selects the pods without a Node after a Node has gone down or been cordoned during the change.
func (s Scene) lostItsRoom(pod failingPod) bool { return pod.Node == "" && s.LostRoom }

// leftCordonedNode selects as many pods without a Node as were drained from Nodes that a user had cordoned.
func (s Scene) leftCordonedNode(pod failingPod) bool {
	return pod.Node == "" && pod.unscheduled <= pod.cordoned
}

// chronicRestarts is more than the kubelet's back-off permits in the minutes after a change.
const chronicRestarts = 6

// inOldCrashLoop selects a pod on an unchanged machine that the baseline saw between two crashes.
func (s Scene) inOldCrashLoop(pod failingPod) bool {
	if !s.isOn(pod.Pod, Unchanged) || s.Worse[pod.Owner] {
		return false
	}
	return pod.Created.Before(s.Began) && pod.Restarts >= chronicRestarts
}

// unrelated is the excuse of all the pods of an owner that are not on a changed machine.
func (s Scene) unrelated(b clusterstate.OwnerBaseline, f failures) bool {
	ref := RefOf(b)
	if !s.Recent && !s.Worse[ref] {
		return true // They began to fail after the workloads had settled.
	}
	if len(f.replacements)+f.uncreated > 0 {
		return false
	}
	// One pod that fails beside working ones is an everyday event.
	return len(f.bystanders) <= b.Failing+1 && s.working(s.Owners[ref]) > 0
}
