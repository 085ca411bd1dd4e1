package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
)

// The bounds of what a status says about the workloads that are worse.
const (
	maxWorkloads = 10
	maxPods      = 10
	maxPodCause  = 200
)

// workloadsOf returns the subjects of some findings, with the machines and pods that the state records.
func workloadsOf(findings []clusterstate.Finding) (list []clusterstate.FailingWorkload) {
	for _, f := range findings {
		n := slices.IndexFunc(list, func(w clusterstate.FailingWorkload) bool { return w.Kind == f.Kind && w.Name == f.Name })
		if n < 0 {
			n = len(list)
			list = append(list, clusterstate.FailingWorkload{Kind: f.Kind, Name: f.Name})
		}
		w := &list[n]
		if f.Symptom == clusterstate.SymptomElsewhere {
			w.Machines = sortedSet(w.Machines, f.On) // Its own machine is only the one that changed last.
			continue
		}
		w.Machines = sortedSet(w.Machines, []string{f.Machine})
		for _, pod := range f.Pods[:min(len(f.Pods), maxPods-len(w.Pods))] {
			w.Pods = append(w.Pods, clusterstate.FailingPod{Name: pod, Machine: f.Machine})
		}
	}
	return list
}

func sortedSet(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// FailingWorkloads returns the value of Details.Workloads. t is the record after the decision, and may be nil.
func FailingWorkloads(in *core.Input, t *clusterstate.Trial, redact func(string) string) []clusterstate.FailingWorkload {
	if t == nil || in.Kubernetes == nil {
		return nil
	}
	list := workloadsOf(t.Findings)
	list = list[:min(len(list), maxWorkloads)]
	machineOf := map[string]string{}
	for name, node := range in.Kubernetes.Nodes {
		machineOf[node.Name] = name
	}
	for n, w := range list {
		owner, read := in.Workloads.View.Owners[workload.Ref{Kind: w.Kind, Name: w.Name}]
		if !read {
			continue
		}
		w.Ready, w.Desired = owner.Ready, owner.Desired
		w.Pods = nil
		for _, pod := range failingPods(owner) {
			machine := cmp.Or(machineOf[pod.Node], pod.Node)
			if machine != "" {
				w.Machines = sortedSet(w.Machines, []string{machine})
			}
			if pod.Ready {
				w.Ready = max(w.Ready-1, 0) // It is only between two crashes.
			}
			if len(w.Pods) < maxPods {
				w.Pods = append(w.Pods, clusterstate.FailingPod{Name: pod.Name, Machine: machine, Cause: printable.Truncate(redact(pod.Cause), maxPodCause)})
			}
		}
		list[n] = w
	}
	return list
}

// failingPods returns the pods that do not work, by name. Ended pods stay in Kubernetes long after
// they were replaced, so only the newest of them count, for the replicas that are missing.
func failingPods(owner workload.Owner) []workload.Pod {
	pods := xslices.Filter(owner.Unready, func(pod workload.Pod) bool { return !pod.Leaving && !pod.Ready })
	missing := min(max(owner.Desired-owner.Ready-len(pods), 0), len(owner.Ended))
	pods = append(pods, owner.Ended[len(owner.Ended)-missing:]...)
	if len(pods) == 0 { // Its pods are Ready between their crashes, or were replaced elsewhere.
		pods = xslices.Filter(owner.Unready, func(pod workload.Pod) bool { return !pod.Leaving })
	}
	slices.SortFunc(pods, func(a, b workload.Pod) int { return strings.Compare(a.Name, b.Name) })
	return pods
}

// failingWorkloads returns what the hold is about, with the details that the agent has published.
// The one that has lost the most pods is first.
func (c *ClusterStatus) failingWorkloads() []clusterstate.FailingWorkload {
	list := workloadsOf(c.findings)
	for n, w := range list {
		published := xslices.Find(c.workloads, func(p clusterstate.FailingWorkload) bool { return p.Kind == w.Kind && p.Name == w.Name })
		if published != nil {
			list[n] = *published
		}
	}
	slices.SortStableFunc(list, func(a, b clusterstate.FailingWorkload) int { return cmp.Compare(b.Desired-b.Ready, a.Desired-a.Ready) })
	return list
}

// describeLoss says what is down and where, in one clause. since may be "". It returns "" if there is no finding.
func (c *ClusterStatus) describeLoss(since string) string {
	list := c.failingWorkloads()
	if len(list) == 0 {
		return ""
	}
	w := list[0]
	text := fmt.Sprintf("%s %s is failing", w.Kind, w.Name)
	if w.Ready < w.Desired {
		text = fmt.Sprintf("%s %s has %d of %s down", w.Kind, w.Name, w.Desired-w.Ready, plural.Count(w.Desired, "pod"))
	}
	if len(w.Machines) > 0 && w.Kind != workload.Machine {
		text += " on " + plural.List(w.Machines, 3)
	}
	if since != "" {
		text += " since " + since
	}
	if more := len(list) - 1; more > 0 {
		text += "; " + plural.Of(more, "more workload is", "more workloads are") + " worse"
	}
	return text
}
