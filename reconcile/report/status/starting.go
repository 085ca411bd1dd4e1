package status

import (
	"time"

	"ichor.maesh.dev/problem/reason"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/readout"
)

// Failing reports whether a machine that should be running was not when the state was written.
func Failing(s *clusterstate.State, name string) bool {
	m := s.Machines[name]
	if reason.Status.Of(readout.Of(m.Ready).Reason).Is(reason.Down) {
		return !m.Removed
	}
	return core.RecordedDown(s, name) && (m.Managed || m.BootID != "")
}

// Starting reports whether a machine is within the normal course of its first install.
func Starting(s *clusterstate.State, name string, now time.Time) bool {
	m := s.Machines[name]
	ready := readout.Of(m.Ready)
	switch {
	case m.ConfigSentTo == "" || !m.LastReconciled.IsZero():
		return false
	case bootedFromDisk(m) && !core.Responds(m):
		return false
	case m.Unproved != nil, !core.Stopped(s.FlightOf(name)).None():
		return false // A later change explains its failure.
	case core.Responds(m) && s.InitialManifests != nil:
		return true // Its Node waits for the CNI, which has its own status.
	case failsToStart(m):
		return now.Sub(m.Unhealthy.Since) < core.Startup
	case reason.Status.Of(ready.Reason).Is(reason.Down):
		return now.Sub(ready.Since) < core.Startup
	}
	return now.Sub(ready.Since) < core.DefaultTiming().Return
}

// bootedFromDisk reports whether a new machine has been seen to run its installed system. It also answers
// for a moment before its install, but then shows the config that it has received as the persistent one.
func bootedFromDisk(m *clusterstate.MachineState) bool {
	return m.Managed && m.PersistentDigest != m.ConfigDigest
}

// failsToStart reports whether a new machine responds and does not start.
func failsToStart(m *clusterstate.MachineState) bool {
	if m.Unhealthy == nil || !core.Responds(m) {
		return false
	}
	if m.Role == string(schema.RoleControlPlane) && m.MemberID == "" {
		return false // It may be waiting for its turn to join etcd.
	}
	why := readout.Of(m.Ready).Reason
	return why == "ChangePending" || why == "RebootRequired" || reason.Status.Of(why).Is(reason.Down)
}
