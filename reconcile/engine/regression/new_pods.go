package regression

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/statefile/clusterstate"
)

// A probe pod resolves no name, needs one free place, and uses the default runtime and the leading scheduler.
// This file compares what other new pods need. The scene must answer Query.NewPods.

// NewPodBaseline returns what a Node and its machine offer to new pods.
func (s Scene) NewPodBaseline(name string) (offered []clusterstate.Workload) {
	node, place := s.Nodes[name], s.Places[name]
	if s.wrongDNS(place) == "" {
		offered = append(offered, clusterstate.Workload{Kind: workload.Check, Name: workload.ClusterDNS})
	}
	if node.PodLimit > 0 {
		// A full Node may keep its limit.
		offered = append(offered, clusterstate.Workload{Kind: workload.Check, Name: workload.PodLimit, Count: min(node.PodCount, node.PodLimit-1)})
	}
	for _, handler := range node.Runtimes {
		if s.Runtimes[handler] {
			offered = append(offered, clusterstate.Workload{Kind: workload.Runtime, Name: handler})
		}
	}
	for _, scheduler := range Schedulers(place.Config) {
		if s.Schedulers[scheduler] {
			offered = append(offered, clusterstate.Workload{Kind: workload.Scheduler, Name: scheduler})
		}
	}
	return xslices.Filter(offered, func(w clusterstate.Workload) bool { return !s.Ignores(w.Name) })
}

// lostForNewPods describes the loss of an entry of NewPodBaseline, or returns "".
func (s Scene) lostForNewPods(place Place, w clusterstate.Workload) string {
	node := s.Nodes[place.Name]
	switch {
	case w.Kind == workload.Runtime:
		if s.Runtimes[w.Name] && !slices.Contains(node.Runtimes, w.Name) {
			return fmt.Sprintf("%s no longer has the container runtime %s, which pods use", place.Machine, w.Name)
		}
	case w.Kind == workload.Scheduler:
		if s.Schedulers[w.Name] && !slices.Contains(Schedulers(place.Config), w.Name) {
			return fmt.Sprintf("%s no longer runs the scheduler %s, which pods use", place.Machine, w.Name)
		}
	case w.Name == workload.PodLimit:
		if node.PodLimit <= w.Count {
			return fmt.Sprintf("%s has no room for a new pod: it ran %d, and its limit is now %d", place.Machine, w.Count, node.PodLimit)
		}
	case w.Name == workload.ClusterDNS:
		return s.wrongDNS(place)
	}
	return ""
}

func (s Scene) wrongDNS(place Place) string {
	for _, address := range DNSServices(place.Config) {
		if !s.Services[address] {
			return fmt.Sprintf("new pods on %s get the name server %s (clusterDNS), but no Service has that address", place.Machine, address)
		}
	}
	return ""
}
