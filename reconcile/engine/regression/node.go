package regression

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// NodeBaseline returns the devices, drivers and owners that work on a Node.
func (s Scene) NodeBaseline(name string) (working []clusterstate.Workload) {
	node := s.Nodes[name]
	for _, device := range slices.Sorted(maps.Keys(node.Devices)) {
		if count := node.Devices[device]; count > 0 {
			working = append(working, clusterstate.Workload{Kind: workload.Device, Name: device, Count: count})
		}
	}
	for _, driver := range node.Drivers {
		working = append(working, clusterstate.Workload{Kind: workload.CSIDriver, Name: driver})
	}
	listed := map[workload.Ref]bool{}
	for _, pod := range node.Pods {
		owner, exists := s.Owners[pod.Owner]
		if !exists || owner.Updating {
			continue // Its pods may fail without any change to the machine.
		}
		if listed[pod.Owner] || !s.works(pod) {
			continue
		}
		listed[pod.Owner] = true
		w := clusterstate.Workload{Kind: pod.Owner.Kind, Name: pod.Owner.Name, Count: int64(len(ended(node, pod.Owner)))}
		if w.Kind == workload.DaemonSet {
			w.Containers = pod.Containers
			w.Count = int64(owner.Desired)
		}
		working = append(working, w)
	}
	return xslices.Filter(working, func(w clusterstate.Workload) bool { return !s.Ignores(w.Name) })
}

// Arriving returns the owner of each pod that is starting on a Node for the first time, and that a drain would move.
func (s Scene) Arriving(name string) (owners []clusterstate.Workload) {
	node := s.Nodes[name]
	for _, pod := range node.Pods {
		starting := !pod.Ready && !pod.Leaving && pod.Restarts == 0
		if starting && pod.Owner.Kind != workload.DaemonSet && s.Owners[pod.Owner].Desired > 0 {
			owners = append(owners, clusterstate.Workload{Kind: pod.Owner.Kind, Name: pod.Owner.Name, Count: int64(len(ended(node, pod.Owner)))})
		}
	}
	return owners
}

// CompareNode returns what no owner's status shows: lost devices and drivers, what new pods need, and
// pods that are missing, stale or killed.
func (s Scene) CompareNode(place Place, m *clusterstate.TrialMachine) (found []clusterstate.Finding) {
	for _, w := range m.Before {
		if s.Ignores(w.Name) {
			continue
		}
		var message string
		switch w.Kind {
		case workload.Machine:
		case workload.Device, workload.CSIDriver:
			message = s.lostPlugin(place, m, w)
		case workload.Check, workload.Runtime, workload.Scheduler:
			message = s.lostForNewPods(place, w)
		case workload.DaemonSet:
			message = s.lostDaemon(place, m, w)
		default:
			message = s.killedPod(place, m, w)
		}
		if message != "" {
			found = append(found, clusterstate.Finding{Machine: place.Machine, Kind: w.Kind, Name: w.Name, Symptom: clusterstate.SymptomFails, Message: diag.New(message)})
		}
	}
	return found
}

func refOf(w clusterstate.Workload) workload.Ref { return workload.Ref{Kind: w.Kind, Name: w.Name} }

func (s Scene) lostPlugin(place Place, m *clusterstate.TrialMachine, w clusterstate.Workload) string {
	// Nothing says which DaemonSet registers a device or a driver, so it may be the one that has left.
	if !s.Reported[refOf(w)] && slices.ContainsFunc(m.Before, func(daemon clusterstate.Workload) bool { return s.leftWithLabel(place, daemon) }) {
		return ""
	}
	node := s.Nodes[place.Name]
	if w.Kind == workload.Device && node.Devices[w.Name] < w.Count {
		return fmt.Sprintf("%s had %d %s and now has %d", place.Machine, w.Count, w.Name, node.Devices[w.Name])
	}
	if w.Kind == workload.CSIDriver && !slices.Contains(node.Drivers, w.Name) {
		return fmt.Sprintf("CSI driver %s is no longer registered on %s", w.Name, place.Machine)
	}
	return ""
}

// leftWithLabel reports whether the labels or taints in Git have taken a DaemonSet off the Node.
func (s Scene) leftWithLabel(place Place, w clusterstate.Workload) bool {
	if w.Kind != workload.DaemonSet || !place.Relabeled {
		return false
	}
	runs := slices.ContainsFunc(s.Nodes[place.Name].Pods, func(pod workload.Pod) bool { return pod.Owner == refOf(w) && pod.Ready })
	return !runs && s.Owners[refOf(w)].Missing == 0
}

func (s Scene) lostDaemon(place Place, m *clusterstate.TrialMachine, w clusterstate.Workload) string {
	owner, exists := s.Owners[refOf(w)]
	if !exists {
		return ""
	}
	cause := ""
	for _, pod := range s.Nodes[place.Name].Pods {
		sameContainers := w.Containers != "" && pod.Containers == w.Containers
		switch {
		case pod.Owner != refOf(w):
		case sameContainers && place.BootID != m.BootID:
			cause = "the status of its pod is from before the reboot"
		case s.works(pod):
			return ""
		case cause == "" || !pod.Leaving:
			cause = pod.Cause
		}
	}
	if cause != "" {
		return fmt.Sprintf("DaemonSet %s is not ready on %s: %s", w.Name, place.Machine, cause)
	}
	sameNodes := !place.Relabeled && int64(owner.Desired) == w.Count // Its other counts may be stale.
	if owner.Missing > 0 || sameNodes {
		return withRefusal(fmt.Sprintf("DaemonSet %s has no pod on %s", w.Name, place.Machine), owner)
	}
	return "" // Its controller wants no pod on this Node.
}

// killedPod describes a pod that the kubelet has ended since the baseline. Its replacement may be ready
// on another machine, but only until that one gets the change too.
func (s Scene) killedPod(place Place, m *clusterstate.TrialMachine, w clusterstate.Workload) string {
	if place.Relabeled {
		return "" // Moving the pods is intended, and CompareOwner requires that they are ready elsewhere.
	}
	node := s.Nodes[place.Name]
	pods := ended(node, refOf(w))
	if int64(len(pods)) <= w.Count {
		return ""
	}
	last := slices.MaxFunc(pods, func(a, b workload.Pod) int { return a.Created.Compare(b.Created) })
	if place.BootID != m.BootID && !last.Rejected {
		return "" // A shutdown ends the pods that were not drained.
	}
	runsAgain := slices.ContainsFunc(node.Pods, func(pod workload.Pod) bool {
		newer := pod.Created.After(last.Created) && !pod.Created.Before(m.Taken)
		return pod.Owner == refOf(w) && s.works(pod) && newer
	})
	if runsAgain {
		return ""
	}
	return fmt.Sprintf("the kubelet of %s has ended pod %s of %s %s: %s", place.Machine, last.Name, w.Kind, w.Name, last.Cause)
}

func ended(node workload.Node, owner workload.Ref) []workload.Pod {
	return xslices.Filter(node.Pods, func(pod workload.Pod) bool { return pod.Owner == owner && pod.Ended })
}

// Plugins returns the devices and drivers of a baseline that the Node still has. Comparing them needs no pods.
func (s Scene) Plugins(name string, before []clusterstate.Workload) []clusterstate.Workload {
	node := s.Nodes[name]
	return xslices.Filter(before, func(w clusterstate.Workload) bool {
		switch w.Kind {
		case workload.Device:
			return node.Devices[w.Name] >= w.Count
		case workload.CSIDriver:
			return slices.Contains(node.Drivers, w.Name)
		}
		return false
	})
}
