package regression

import (
	"fmt"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/statefile"
)

// chronicRestarts is more than the kubelet's back-off permits in the minutes after a change.
const chronicRestarts = 6

func (s Scene) excuses(pod workload.Pod) bool {
	return pod.Node != "" && s.Places[pod.Node].Standing == Excused
}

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

// failures are the pods of one owner that do not work, apart from those that are excused or on their way.
type failures struct {
	// onChanged run on machines that have the change.
	onChanged []workload.Pod
	// replacements have no Node, or were created on an unchanged machine during the change.
	replacements []workload.Pod
	// bystanders ran on an unchanged machine before the change.
	bystanders []workload.Pod
	// uncreated counts the pods that do not exist.
	uncreated int
}

func (f failures) count() int {
	return len(f.onChanged) + len(f.replacements) + len(f.bystanders) + f.uncreated
}

func (s Scene) failuresOf(ref workload.Ref) (f failures) {
	owner := s.Owners[ref]
	displacedAt, displaced := s.Displaced[ref]
	existing := s.working(owner)
	for _, pod := range owner.Unready {
		if s.works(pod) || pod.Leaving && !s.excuses(pod) {
			continue
		}
		existing++
		moving := displaced && !pod.Created.Before(displacedAt)
		switch standing := s.Places[pod.Node].Standing; {
		case s.excuses(pod), standing == Changing:
		case standing == Changed && !pod.Started:
			f.onChanged = append(f.onChanged, pod)
		case moving: // It may depend on a pod that cannot leave the drained machine.
		case standing == Changed:
			f.onChanged = append(f.onChanged, pod)
		case pod.Node == "" && s.LostRoom && !s.Reported[ref]:
		case pod.Node == "", !pod.Created.Before(s.Began):
			f.replacements = append(f.replacements, pod)
		case pod.Restarts >= chronicRestarts && !s.Worse[ref]: // The baseline saw it between two crashes.
		default:
			f.bystanders = append(f.bystanders, pod)
		}
	}
	if ref.Kind != workload.DaemonSet && !displaced {
		f.uncreated = max(owner.Desired-existing, 0)
	}
	return f
}

// CompareOwner returns a finding for each changed machine on which the owner's pods fail. A failure
// elsewhere has no machine yet.
func (s Scene) CompareOwner(b statefile.OwnerBaseline) (found []statefile.Finding) {
	ref := RefOf(b)
	owner, exists := s.Owners[ref]
	if !exists || b.Ready == 0 || s.Ignores(b.Name) {
		return nil
	}
	f := s.failuresOf(ref)
	if s.working(owner) >= min(b.Ready, owner.Desired) {
		// It has as many pods as before, so these belong to a scale-up.
		f.replacements = nil
		f.uncreated = 0
	}
	found = s.rejections(ref)
	// A scale-down removes the failing pods first.
	tolerated := min(b.Failing, max(owner.Desired-b.Ready, 0))
	if f.count() <= tolerated {
		return found
	}
	for _, pod := range f.onChanged {
		finding := statefile.Finding{Machine: s.Places[pod.Node].Machine, Kind: b.Kind, Name: b.Name, Symptom: statefile.SymptomFails, Message: describe(pod)}
		finding.Pods = namesOn(f.onChanged, pod.Node)
		if !pod.Started {
			finding.Symptom = statefile.SymptomNotStarted
		}
		found = append(found, finding)
	}
	if s.blamesElsewhere(b, f) {
		found = append(found, s.elsewhere(b, f))
	}
	return found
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
func (s Scene) rejections(ref workload.Ref) (found []statefile.Finding) {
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
			found = append(found, statefile.Finding{Machine: place.Machine, Kind: ref.Kind, Name: ref.Name, Symptom: statefile.SymptomNotStarted, Message: message})
		}
	}
	return found
}

// blamesElsewhere reports whether the change answers for the pods that are not on a changed machine.
func (s Scene) blamesElsewhere(b statefile.OwnerBaseline, f failures) bool {
	ref := RefOf(b)
	if !s.Recent && !s.Worse[ref] {
		return false
	}
	if len(f.replacements)+f.uncreated > 0 {
		return true
	}
	if len(f.bystanders) == 0 {
		return false
	}
	// One pod that fails beside working ones has a cause of its own.
	return len(f.bystanders) > b.Failing+1 || s.working(s.Owners[ref]) == 0
}

func (s Scene) elsewhere(b statefile.OwnerBaseline, f failures) statefile.Finding {
	finding := statefile.Finding{Kind: b.Kind, Name: b.Name, Symptom: statefile.SymptomElsewhere}
	pods := slices.Concat(f.replacements, f.bystanders)
	if len(pods) == 0 {
		finding.Message = fmt.Sprintf("%s %s lacks %d of its replicas", b.Kind, b.Name, f.uncreated)
		return finding
	}
	finding.Message = describe(pods[0])
	for _, pod := range f.replacements {
		if machine := s.Places[pod.Node].Machine; machine != "" && !slices.Contains(finding.On, machine) {
			finding.On = append(finding.On, machine)
		}
	}
	slices.Sort(finding.On)
	return finding
}
