// Package regression compares workloads with their baseline, and says which machine each failure is on.
// It is pure, and knows neither phases nor timeouts.
package regression

import (
	"fmt"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/workload"
)

// Standing is what a failure on a Node says about a change.
type Standing int

const (
	// Down is a Node that is not Ready, or not known.
	Down Standing = iota
	// Accepted is a Node whose machine an operator has accepted, paused or removed.
	Accepted
	// Unchanged is a working Node that the change has not reached.
	Unchanged
	// Changing is a Node that Ichor is draining or changing now.
	Changing
	// Changed is a working Node that has the change.
	Changed
)

// Result is the answer of a comparison.
type Result int

const (
	// Unknown means that pods are missing or fail, but that each has an excuse.
	Unknown Result = iota
	// Better means no worse than the baseline.
	Better
	Worse
)

// Place is a Node and its relation to the change.
type Place struct {
	kube.Node
	// Machine is empty for a Node that is not in Git.
	Machine  string
	Standing Standing
	// Config is the machine's active config, or nil.
	Config config.Provider
	// Relabeled is set if the change has given the machine other labels or taints.
	Relabeled bool
	// Passed is when the machine passed the check of its own pods, or nil.
	Passed *time.Time
}

// Scene is one observation of a cluster's workloads.
type Scene struct {
	workload.View
	// Places has every Node, by name.
	Places map[string]Place
	// Ignores reports whether the user has excluded a name.
	Ignores func(name string) bool
	// Quiet is how long a container that has crashed must run again.
	Quiet time.Duration
	// Now is the time of the observation, and Began that of the change's start, by the cluster's clock.
	Now, Began time.Time
	// Recent is set from a machine's change until the workloads have settled.
	Recent bool
	// LostRoom is set if a Node that is not Changing has gone down, been cordoned or been deleted since the baseline.
	LostRoom bool
	// Displaced has the owners that had pods on a Changing Node, and when the first such change began.
	Displaced map[workload.Ref]time.Time
	// Worse has the things that were worse in the previous comparison, and Reported those of them that had timed out.
	Worse, Reported map[workload.Ref]bool
}

// works is false for a pod that has crashed until it has outlived that run, because a pod without
// a readiness probe is Ready between its crashes. Both times are those of its machine's clock.
func (s Scene) works(pod workload.Pod) bool {
	if !pod.Ready {
		return false
	}
	if pod.Restarted.IsZero() {
		return true
	}
	return s.Places[pod.Node].Heartbeat.Sub(pod.Restarted) >= max(s.Quiet, 2*pod.LastRun)
}

func describe(pod workload.Pod) string {
	switch {
	case pod.Node == "":
		return fmt.Sprintf("pod %s of %s %s is not ready: %s", pod.Name, pod.Owner.Kind, pod.Owner.Name, pod.Cause)
	case pod.Owner.Kind == workload.DaemonSet:
		return fmt.Sprintf("DaemonSet %s is not ready on %s: %s", pod.Owner.Name, pod.Node, pod.Cause)
	}
	return fmt.Sprintf("pod %s of %s %s is not ready on %s: %s", pod.Name, pod.Owner.Kind, pod.Owner.Name, pod.Node, pod.Cause)
}
