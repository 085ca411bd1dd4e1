package kube

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/internal/text/plural"
)

// Drain describes what remains after a call to [Client.Evict].
type Drain struct {
	// Left lists the pods that must still leave the node.
	Left []Pod
	// Volumes names the PersistentVolumes that are still attached once Left is empty, except those
	// used by pods that stay. They must detach before they can attach elsewhere.
	Volumes []string
	// Blocked describes problems that waiting cannot resolve. Nothing is evicted while there are
	// any.
	Blocked []string

	// tolerating identifies the pods that had to leave although they tolerate the cordon.
	tolerating []types.UID
}

// Pod is a pod that a drain has not yet removed.
type Pod struct {
	Namespace, Name string
	// Terminating reports whether the pod is in its termination grace period.
	Terminating bool
	// Why explains why the pod remains, without its name. It is empty if the eviction was just
	// requested.
	Why string
	// Advice is what lets the pod go, or "" if that is not known.
	Advice string
	// Budgets are the PodDisruptionBudgets that block the eviction.
	Budgets []Budget
}

// Budget is the status of a PodDisruptionBudget when it blocked an eviction.
type Budget struct {
	Namespace, Name string
	// Allowed is the number of allowed disruptions. Healthy, Wanted and Expected count the ready,
	// required and total pods.
	Allowed, Healthy, Wanted, Expected int32
	// Problem is set if Kubernetes could not compute the counts, which blocks all disruptions.
	Problem string
}

func (b Budget) String() string {
	if b.Problem != "" {
		return fmt.Sprintf("PodDisruptionBudget %s/%s, whose status is out of date: %s", b.Namespace, b.Name, b.Problem)
	}
	return fmt.Sprintf("PodDisruptionBudget %s/%s (%s allowed, %d of %d pods healthy, %d required)",
		b.Namespace, b.Name, plural.Count(int(b.Allowed), "disruption"), b.Healthy, b.Expected, b.Wanted)
}

// Done reports whether the node is drained.
func (d Drain) Done() bool { return len(d.Left) == 0 && len(d.Volumes) == 0 && len(d.Blocked) == 0 }

// OnlyBudgetsBlock reports whether pods remain, and a PodDisruptionBudget keeps each of them.
func (d Drain) OnlyBudgetsBlock() bool {
	return len(d.Left) > 0 && !slices.ContainsFunc(d.Left, func(pod Pod) bool { return len(pod.Budgets) == 0 })
}

// Advice returns the distinct advice for the first few pods that remain.
func (d Drain) Advice() (advice []string) {
	for _, pod := range d.Left {
		if pod.Advice != "" && len(advice) < maxNamed && !slices.Contains(advice, pod.Advice) {
			advice = append(advice, pod.Advice)
		}
	}
	return advice
}

// maxNamed is how many pods a sentence names.
const maxNamed = 5

// Sentence summarizes the drain. Problems that need manual action take priority, followed by
// blocked pods and then terminating ones.
func (d Drain) Sentence() string {
	if d.Done() {
		return "no pods are left to evict"
	}
	if len(d.Blocked) > 0 {
		return some(d.Blocked)
	}
	var held, going []string
	for _, pod := range d.Left {
		if pod.Why == "" {
			going = append(going, pod.Namespace+"/"+pod.Name)
			continue
		}
		held = append(held, pod.Namespace+"/"+pod.Name+" "+pod.Why)
	}
	switch {
	case len(held) > 0 && len(going) > 0:
		return some(held) + "; " + plural.Count(len(going), "other pod") + " terminating"
	case len(held) > 0:
		return some(held)
	case len(going) > 0:
		return plural.Count(len(going), "pod") + " terminating: " + strings.Join(firstOf(going), ", ")
	}
	return plural.Count(len(d.Volumes), "volume") + " still attached to the node: " + strings.Join(firstOf(d.Volumes), ", ")
}

// some joins sentences, the first few of them.
func some(sentences []string) string {
	return strings.Join(firstOf(sentences), "; ")
}

func firstOf(names []string) []string {
	if len(names) <= maxNamed {
		return names
	}
	return append(names[:maxNamed:maxNamed], fmt.Sprintf("and %d more", len(names)-maxNamed))
}
