// Package drain decides when to cordon, evict and uncordon. It does no I/O and reads no clock. The
// caller decides what a timeout means: the agent stops, and a restore continues without the drain.
package drain

import (
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// blockedTimeout gives an operator time to remove a pod that can never be evicted.
const blockedTimeout = 30 * time.Second

// Step is what a drain needs next.
type Step int

// The steps.
const (
	Cordon Step = iota + 1
	Evict
	Done
	CordonTimedOut
	EvictTimedOut
)

// Next decides on a node's drain. last is the result of the previous round of evictions, or nil.
// elapsed must be monotonic, so that a clock change cannot override a PodDisruptionBudget.
func Next(node kube.Node, last *kube.Drain, elapsed, timeout time.Duration) Step {
	late := elapsed >= timeout
	switch {
	case !node.Unschedulable && late:
		return CordonTimedOut
	case !node.Unschedulable: // A cordon by anyone else is enough.
		return Cordon
	case last != nil && last.Done():
		return Done
	case late, last != nil && len(last.Blocked) > 0 && elapsed >= blockedTimeout:
		return EvictTimedOut
	}
	return Evict
}

// Remaining describes what the previous round of evictions left on the node.
func Remaining(last *kube.Drain) string {
	if last == nil {
		return "listing its pods"
	}
	return last.Sentence()
}

// Over reports whether a drain has finished, was abandoned or was skipped.
func Over(e *clusterstate.Evacuation) bool {
	return e != nil && (e.Drained || e.Undrained != diag.None || e.Skipped != diag.None)
}

// CordonPending reports whether a drain may have left a cordon.
func CordonPending(e *clusterstate.Evacuation) bool { return e != nil && e.Cordoned && !e.Lifted }

// MayUncordon reports whether owner set the node's cordon. Any other cordon must stay.
func MayUncordon(node kube.Node, owner string) bool { return node.CordonedBy == owner }
