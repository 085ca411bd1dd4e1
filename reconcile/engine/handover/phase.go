package handover

import (
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

const (
	// maxLost is how often changed controller managers may lose the lease.
	maxLost = 2
	// maxReleases bounds the restarts of the old controller manager. After more, the kubelet's
	// back-off would keep it down for minutes.
	maxReleases = 4
)

// facts are what a transition depends on, besides the record.
type facts struct {
	lease         lease
	othersHealthy bool
	// justReleased is set while the last release may still take effect.
	justReleased   bool
	deadlinePassed bool
}

// next returns the next phase of a handover.
func next(h *clusterstate.Handover, f facts) clusterstate.HandoverPhase {
	if f.lease.permitsChange() {
		return clusterstate.HandoverProved
	}
	if h.Phase == clusterstate.HandoverFailed || h.Lost >= maxLost {
		return clusterstate.HandoverFailed
	}
	// This precedes the deadline, so that a handover continues after a pause or an outage.
	if f.lease.state == oldLeads && !f.justReleased {
		if h.Releases >= maxReleases {
			return clusterstate.HandoverFailed
		}
		if f.othersHealthy {
			return clusterstate.HandoverReleasing
		}
	}
	if h.Phase == clusterstate.HandoverTimedOut || f.deadlinePassed {
		return clusterstate.HandoverTimedOut
	}
	return clusterstate.HandoverWaiting
}

// enter records a transition.
func enter(d *steps.Decision, h *clusterstate.Handover, phase clusterstate.HandoverPhase) {
	h.Phase = phase
	switch phase {
	case clusterstate.HandoverReleasing:
		h.Releases++
		h.ReleasedAt = d.In.Timestamp()
		h.Since = h.ReleasedAt
	case clusterstate.HandoverProved:
		h.Leader = ""
		h.Failed = false
	case clusterstate.HandoverTimedOut, clusterstate.HandoverFailed:
		h.Failed = true
	}
}

// countLoss counts a changed controller manager that had the lease, and no longer has it.
func countLoss(h *clusterstate.Handover, l lease) {
	if l.state == unreadable {
		return
	}
	if h.Leader != "" && h.Leader != l.machine {
		h.Lost++
		h.LostBy = h.Leader
	}
	h.Leader = ""
	if l.machine != h.Machine {
		h.Leader = l.machine
	}
}
