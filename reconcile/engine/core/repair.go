package core

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/statefile/clusterstate"
)

// EtcdFails reports whether a machine that responds shows that its etcd member does not work.
func EtcdFails(seen Seen) bool { return seen.Etcd.ServiceHealthy == fact.No || etcdStopped(seen) }

// quorumLost counts an unreachable member as working, because it may only be cut off from the agent.
func quorumLost(in *Input, controlPlanes []string) bool {
	members, working := 0, 0
	for _, name := range controlPlanes {
		if record := in.Record(name); record.MemberID == "" || record.Removed {
			continue
		}
		members++
		if seen, _ := in.Observed(name); !EtcdFails(seen) {
			working++
		}
	}
	return members > 0 && working <= members/2
}

// MajorityLostData reports whether so many etcd members show that they have no data that the rest
// cannot be a quorum, even after a reboot.
func MajorityLostData(in *Input) bool {
	members, empty := 0, 0
	for _, name := range ControlPlaneNames(in) {
		if record := in.Record(name); record.MemberID == "" || record.Removed {
			continue
		}
		members++
		if seen, _ := in.Observed(name); LostEtcdData(in.State, name, seen) {
			empty++
		}
	}
	return members > 0 && members-empty <= members/2
}

// RecordedDown reports whether a machine was unreachable or failing when the state was written.
func RecordedDown(s *clusterstate.State, name string) bool {
	m := s.Machines[name]
	return m != nil && m.Unhealthy != nil && m.Unhealthy.QuietSince.IsZero()
}

// Trying reports whether a machine may be trying a config. That can hide it until Talos rolls back.
func Trying(s *clusterstate.State, name string) bool {
	f := s.FlightOf(name)
	if f.Intent != nil && f.Intent.Action == string(ActTryCAs) {
		return true
	}
	r := f.Rollout
	if r == nil || r.Stopped != diag.None {
		return false
	}
	return r.Phase == clusterstate.PhaseTry || r.Phase == clusterstate.PhaseTried || r.Phase == clusterstate.PhaseConfirm
}
