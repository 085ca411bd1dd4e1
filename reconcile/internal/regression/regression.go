// Package regression compares the workloads of a machine before and after a change. It is pure.
package regression

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/workload"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/statefile"
)

// Scene is one observation of a machine's workloads.
type Scene struct {
	workload.View
	Node kube.Node
	// Down reports whether another Node is not Ready, so that the change does not explain its pods.
	Down func(node string) bool
	// Ignores reports whether the user has excluded a name.
	Ignores func(name string) bool
	// Quiet is how long a container that has crashed must run again.
	Quiet time.Duration
	// Moved is set if the machine's labels or taints have changed since the baseline.
	Moved bool
	// Reduced is set if another Node is down, or a user has cordoned one. Pods may then lack room.
	Reduced bool
}

// Finding is something that worked before, and does not now.
type Finding struct {
	statefile.Workload
	Text string
}

// kinds are in the order of their value as evidence.
var kinds = []string{workload.Device, workload.CSIDriver, workload.DaemonSet, workload.StatefulSet, workload.Deployment}

// Baseline returns at most limit of the things that work on the machine. It omits an owner that is
// degraded or being updated, because that may get worse without any change to the machine.
func Baseline(s Scene, limit int) (working []statefile.Workload) {
	node := s.Nodes[s.Node.Name]
	for _, name := range slices.Sorted(maps.Keys(node.Devices)) {
		if count := node.Devices[name]; count > 0 {
			working = append(working, statefile.Workload{Kind: workload.Device, Name: name, Count: count})
		}
	}
	for _, name := range node.Drivers {
		working = append(working, statefile.Workload{Kind: workload.CSIDriver, Name: name})
	}
	listed := map[workload.Ref]bool{}
	for _, pod := range node.Pods {
		owner, exists := s.Owners[pod.Owner]
		w := statefile.Workload{Kind: pod.Owner.Kind, Name: pod.Owner.Name, Generation: owner.Generation}
		if w.Kind == workload.DaemonSet {
			w.Containers, w.Count, owner.Missing = pod.Containers, int64(owner.Desired), 0
		}
		if exists && !listed[pod.Owner] && !owner.Updating && owner.Missing == 0 && s.works(pod) && s.crashing(pod.Owner) == nil {
			working, listed[pod.Owner] = append(working, w), true
		}
	}
	working = slices.DeleteFunc(working, func(w statefile.Workload) bool { return s.Ignores(w.Name) })
	slices.SortFunc(working, func(a, b statefile.Workload) int {
		return cmp.Or(slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return working[:min(len(working), limit)]
}

// works is false for a pod that has crashed until it has outlived that run, because a pod without
// a readiness probe is Ready between its crashes. Both times are those of the machine's clock.
func (s Scene) works(pod workload.Pod) bool {
	return pod.Ready && (pod.Restarted.IsZero() || s.Node.Heartbeat.Sub(pod.Restarted) >= max(s.Quiet, 2*pod.LastRun))
}

// crashing returns a pod of the owner on this machine that is Ready only between crashes, or nil.
func (s Scene) crashing(owner workload.Ref) *workload.Pod {
	for _, pod := range s.Nodes[s.Node.Name].Pods {
		if pod.Owner == owner && pod.Ready && !s.works(pod) {
			return &pod
		}
	}
	return nil
}

// Owners returns the owners that a view must have for Compare and Unstarted.
func Owners(c *statefile.WorkloadCheck) (refs []workload.Ref) {
	for _, w := range c.Before {
		if w.Kind != workload.Device && w.Kind != workload.CSIDriver {
			refs = append(refs, refOf(w))
		}
	}
	return refs
}

func refOf(w statefile.Workload) workload.Ref { return workload.Ref{Kind: w.Kind, Name: w.Name} }

// owner returns false for an owner that a user has ignored or deleted, or changed before it was found to be worse.
func (s Scene) owner(w statefile.Workload) (workload.Owner, bool) {
	owner, exists := s.Owners[refOf(w)]
	return owner, exists && (w.Worse || owner.Generation == w.Generation) && !s.Ignores(w.Name)
}

// Compare returns what is worse than in the baseline.
func Compare(s Scene, c *statefile.WorkloadCheck) (findings []Finding) {
	node, plugins := s.Nodes[s.Node.Name], !s.pluginRemoved(c)
	for _, w := range c.Before {
		text := ""
		switch owner, same := s.owner(w); {
		case s.Ignores(w.Name):
		case w.Kind == workload.Device && plugins && node.Devices[w.Name] < w.Count:
			text = fmt.Sprintf("%s had %d %s and now has %d", c.Machine, w.Count, w.Name, node.Devices[w.Name])
		case w.Kind == workload.CSIDriver && plugins && !slices.Contains(node.Drivers, w.Name):
			text = fmt.Sprintf("CSI driver %s is no longer registered on %s", w.Name, c.Machine)
		case !same:
		case w.Kind == workload.DaemonSet:
			text = s.daemonSet(c, w, owner)
		default:
			text = s.replicas(c, w, owner)
		}
		if text != "" {
			findings = append(findings, Finding{w, text})
		}
	}
	return findings
}

// pluginRemoved reports whether a user has taken a DaemonSet off the machine, or replaced its pod by
// one that fails. Nothing says which DaemonSet registers a device or a driver, so it may be that one.
func (s Scene) pluginRemoved(c *statefile.WorkloadCheck) bool {
	return slices.ContainsFunc(c.Before, func(w statefile.Workload) bool {
		runs := slices.ContainsFunc(s.Nodes[s.Node.Name].Pods, func(pod workload.Pod) bool { return pod.Owner == refOf(w) && pod.Ready })
		owner, exists := s.Owners[refOf(w)]
		return w.Kind == workload.DaemonSet && !runs && (!exists || !w.Worse && owner.Generation != w.Generation || s.Moved && owner.Missing == 0)
	})
}

func (s Scene) daemonSet(c *statefile.WorkloadCheck, w statefile.Workload, owner workload.Owner) string {
	cause := ""
	for _, pod := range s.Nodes[s.Node.Name].Pods {
		switch {
		case pod.Owner != refOf(w):
		case w.Containers != "" && pod.Containers == w.Containers && s.Node.BootID != c.BootID:
			cause = "the status of its pod is from before the reboot"
		case s.works(pod):
			return ""
		case cause == "" || !pod.Leaving:
			cause = pod.Cause
		}
	}
	switch {
	case cause != "":
		return fmt.Sprintf("DaemonSet %s is not ready on %s: %s", w.Name, c.Machine, cause)
	case owner.Missing > 0, !s.Moved && int64(owner.Desired) == w.Count: // Its counts may be stale.
		return fmt.Sprintf("DaemonSet %s has no pod on %s", w.Name, c.Machine)
	}
	return "" // Its controller wants no pod on this Node.
}

// replicas blames only the pods on the machine, and those that replace the ones that were there.
func (s Scene) replicas(c *statefile.WorkloadCheck, w statefile.Workload, owner workload.Owner) string {
	if pod := s.crashing(refOf(w)); pod != nil {
		return describe(*pod)
	}
	explained := false
	for _, pod := range owner.Unready {
		down := pod.Node != "" && pod.Node != s.Node.Name && s.Down(pod.Node)
		switch {
		case pod.Leaving && !down:
			continue
		case pod.Node == s.Node.Name:
			return describe(pod)
		case down, pod.Created.Before(c.Taken), pod.Node == "" && (s.Moved || s.Reduced):
			explained = true
		default:
			return describe(pod)
		}
	}
	if owner.Missing > 0 && !explained {
		return fmt.Sprintf("%s %s lacks %d of its replicas", w.Kind, w.Name, owner.Missing)
	}
	return ""
}

func describe(pod workload.Pod) string {
	where := ""
	if pod.Node != "" {
		where = " on " + pod.Node
	}
	return fmt.Sprintf("pod %s of %s %s is not ready%s: %s", pod.Name, pod.Owner.Kind, pod.Owner.Name, where, pod.Cause)
}

// Unstarted returns, by Node, the owners whose replacement pods have not started a container.
// Readiness would ask too much, because a pod may depend on one that cannot leave the drained machine.
func Unstarted(s Scene, c *statefile.WorkloadCheck) map[string][]statefile.Workload {
	found := map[string][]statefile.Workload{}
	for _, w := range c.Before {
		owner, same := s.owner(w)
		for _, pod := range owner.Unready {
			replaces := pod.Node != "" && pod.Node != s.Node.Name && !pod.Created.Before(c.Taken)
			if same && replaces && !pod.Started && !pod.Leaving && !s.Down(pod.Node) && !slices.Contains(found[pod.Node], w) {
				found[pod.Node] = append(found[pod.Node], w)
			}
		}
	}
	return found
}
