package regression

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// working counts the pods that are Ready, and not just between two crashes.
func (s Scene) working(owner workload.Owner) int {
	count := owner.Ready
	for _, pod := range owner.Unready {
		if pod.Ready && !s.works(pod) {
			count--
		}
	}
	return max(count, 0)
}

// Working counts the working pods of an owner.
func (s Scene) Working(ref workload.Ref) int { return s.working(s.Owners[ref]) }

// failures are the pods of one owner that do not work.
type failures struct {
	// onChanged run on machines that have the change.
	onChanged []workload.Pod
	// replacements have no Node, or were created on an unchanged machine during the change.
	replacements []workload.Pod
	// bystanders ran on an unchanged machine before the change.
	bystanders []workload.Pod
	// uncreated counts the pods that do not exist.
	uncreated int
	// unknown counts the pods whose excuse hides whether they would work. They are in none of the other fields.
	unknown int
}

func (f failures) count() int {
	return len(f.onChanged) + len(f.replacements) + len(f.bystanders) + f.uncreated
}

// desired returns the number of pods that an owner should have.
func (s Scene) desired(b clusterstate.OwnerBaseline) int {
	owner := s.Owners[RefOf(b)]
	if b.Drained {
		return max(owner.Desired, b.Ready) // An operator's object shows only the pods that exist.
	}
	return owner.Desired
}

func (s Scene) failuresOf(b clusterstate.OwnerBaseline) (f failures) {
	ref := RefOf(b)
	owner := s.Owners[ref]
	existing := s.working(owner)
	unscheduled := 0
	for _, pod := range owner.Unready {
		if s.works(pod) || pod.Leaving && !s.onLostNode(pod) {
			continue
		}
		existing++
		if pod.Node == "" {
			unscheduled++
		}
		excuse := s.excuseFor(failingPod{Pod: pod, unscheduled: unscheduled, cordoned: b.Cordoned})
		switch {
		case excuse != nil && excuse.result == Unknown:
			f.unknown++
		case excuse != nil:
		case s.Places[pod.Node].Standing == Changed:
			f.onChanged = append(f.onChanged, pod)
		case pod.Node == "", !pod.Created.Before(s.Began):
			f.replacements = append(f.replacements, pod)
		default:
			f.bystanders = append(f.bystanders, pod)
		}
	}
	if ref.Kind == workload.DaemonSet {
		return f // CompareNode finds its missing pods.
	}
	f.uncreated = max(s.desired(b)-existing, 0)
	if _, displaced := s.Displaced[ref]; displaced {
		f.unknown += f.uncreated
		f.uncreated = 0
	}
	return f
}

// tolerated returns how many of an owner's pods may fail, because as many did before.
func tolerated(b clusterstate.OwnerBaseline, desired int) int {
	if b.Kind == workload.StatefulSet {
		return b.Failing // A scale-down removes its highest ordinal, which may have worked.
	}
	return min(b.Failing, max(desired-b.Ready, 0)) // A scale-down removes the failing pods first.
}

// CompareOwner compares an owner with its baseline. If it is Worse, there is a finding for each machine on which its
// pods fail, and one for those without a Node. Only a finding on a changed machine has Machine set.
func (s Scene) CompareOwner(b clusterstate.OwnerBaseline) (Result, []clusterstate.Finding) {
	ref := RefOf(b)
	if b.Ready == 0 || s.Ignores(b.Name) {
		return Better, nil
	}
	owner, exists := s.Owners[ref]
	if !exists {
		return Better, nil
	}
	f := s.failuresOf(b)
	if s.working(owner) >= min(b.Ready, s.desired(b)) {
		// It has as many pods as before, so the others belong to a scale-up.
		f = failures{onChanged: f.onChanged, bystanders: f.bystanders}
	}
	found := s.rejections(ref)
	limit := tolerated(b, s.desired(b))
	if f.count() > limit {
		found = append(found, s.onChanged(b, f.onChanged)...)
		found = append(found, s.elsewhere(b, f)...)
	}
	switch {
	case len(found) > 0:
		return Worse, found
	case f.unknown > 0 && f.count()+f.unknown > limit:
		return Unknown, nil
	}
	return Better, nil
}

// onChanged returns a finding for each pod. Those with a warning come first, because each machine keeps only one.
func (s Scene) onChanged(b clusterstate.OwnerBaseline, pods []workload.Pod) []clusterstate.Finding {
	var failing, starting []clusterstate.Finding
	for _, pod := range pods {
		f := clusterstate.Finding{Machine: s.Places[pod.Node].Machine, Kind: b.Kind, Name: b.Name, Symptom: clusterstate.SymptomFails, Message: diag.New(describe(pod))}
		f.Pods = namesOn(pods, pod.Node)
		if !pod.Started {
			f.Symptom = clusterstate.SymptomNotStarted
			f.Starting = !pod.Warned
		}
		if f.Starting {
			starting = append(starting, f)
		} else {
			failing = append(failing, f)
		}
	}
	return append(failing, starting...)
}

// maxNamedPods bounds Finding.Pods.
const maxNamedPods = 10

func namesOn(pods []workload.Pod, node string) (names []string) {
	for _, pod := range pods {
		if pod.Node == node {
			names = append(names, pod.Name)
		}
	}
	if len(names) > maxNamedPods {
		return nil
	}
	return names
}

// Recovered reports whether a pod works on a Node whose pods were read. One that is gone has not recovered.
func (s Scene) Recovered(node string, owner workload.Ref, name string) bool {
	return slices.ContainsFunc(s.Nodes[node].Pods, func(pod workload.Pod) bool { return pod.Owner == owner && pod.Name == name && s.works(pod) })
}

// rejections finds the machines that passed while they were empty, and now reject the owner's pods. One
// rejection can be a race with the scheduler.
func (s Scene) rejections(ref workload.Ref) (found []clusterstate.Finding) {
	rejected := s.Owners[ref].Rejected
	for _, node := range slices.Sorted(maps.Keys(rejected)) {
		place, pods := s.Places[node], rejected[node]
		if place.Standing != Changed || place.Passed == nil {
			continue
		}
		if len(pods) < 2 || pods[0].Created.Before(*place.Passed) {
			continue
		}
		accepts := slices.ContainsFunc(s.Nodes[node].Pods, func(pod workload.Pod) bool {
			return pod.Owner == ref && s.works(pod) && !pod.Created.Before(*place.Passed)
		})
		if !accepts {
			message := fmt.Sprintf("the kubelet of %s rejects the pods of %s %s: %s", place.Machine, ref.Kind, ref.Name, pods[1].Cause)
			found = append(found, clusterstate.Finding{Machine: place.Machine, Kind: ref.Kind, Name: ref.Name, Symptom: clusterstate.SymptomNotStarted, Message: diag.New(message)})
		}
	}
	return found
}

// elsewhere returns the findings for the pods that are not on a changed machine.
func (s Scene) elsewhere(b clusterstate.OwnerBaseline, f failures) (found []clusterstate.Finding) {
	if s.unrelated(b, f) {
		return nil
	}
	finding := clusterstate.Finding{Kind: b.Kind, Name: b.Name, Symptom: clusterstate.SymptomElsewhere}
	for _, pod := range slices.Concat(f.replacements, f.bystanders) {
		finding.Message = diag.New(describe(pod))
		finding.On = nil
		if machine := s.Places[pod.Node].Machine; machine != "" {
			finding.On = []string{machine}
		}
		found = append(found, finding)
	}
	if f.uncreated > 0 {
		finding.Message = diag.New(withRefusal(fmt.Sprintf("%s %s lacks %d of its replicas", b.Kind, b.Name, f.uncreated), s.Owners[RefOf(b)]))
		finding.On = nil
		finding.Refused = s.Owners[RefOf(b)].Refusal != ""
		found = append(found, finding)
	}
	return found
}

// withRefusal adds Kubernetes's reason for not creating an owner's pods, if it gives one.
func withRefusal(message string, owner workload.Owner) string {
	if owner.Refusal == "" {
		return message
	}
	return message + ": " + owner.Refusal
}
