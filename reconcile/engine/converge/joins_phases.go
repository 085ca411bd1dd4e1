package converge

import (
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
)

// A member normally goes from joining to promoted. One that takes too long is repaired:
//
//	joining -> removalSeen -> awaitingWipe -> wiping -> done
//
// Its machine then joins as a new member, with a new record.

// joinPhase combines the stored step of a record in State.Joins with etcd's member list.
type joinPhase int

const (
	// joining is a learner, or has no name yet.
	joining joinPhase = iota
	promoted
	// promotedDuringRemoval may still be removed by a call that was sent.
	promotedDuringRemoval
	// removalSeen has left the list after Ichor's call, which the record does not show yet.
	removalSeen
	removedByOthers
	awaitingWipe
	wiping
	// restartingService has no member. Its machine was rebooted to start etcd again.
	restartingService
)

func joinPhaseOf(etcd core.EtcdView, key string, join *clusterstate.JoinState) joinPhase {
	id, isMember := core.MemberKey(key)
	if !isMember {
		return restartingService
	}
	if member, listed := etcd.Find(id); listed {
		switch {
		case stillJoins(member):
			return joining
		case join.Step == clusterstate.JoinRemove:
			return promotedDuringRemoval
		}
		return promoted
	}
	switch join.Step {
	case "":
		return removedByOthers
	case clusterstate.JoinRemove:
		return removalSeen
	case clusterstate.JoinReset:
		return wiping
	}
	return awaitingWipe
}

func stillJoins(m talos.EtcdMember) bool { return m.Learner || m.Name == "" }

// joinEnded reports whether a record is no longer needed.
func joinEnded(in *core.Input, etcd core.EtcdView, join *clusterstate.JoinState, phase joinPhase) bool {
	if phase == joining {
		return false
	}
	if etcd.Joined[join.Machine] {
		return true
	}
	seen, observed := in.Observed(join.Machine)
	wiped := observed && seen.Etcd.Data == fact.No
	leftGit := in.Cluster.Machine(join.Machine) == nil
	switch phase {
	case promoted:
		return !tooSoon(in, join)
	case removedByOthers:
		return true // Whoever removed it is responsible for its machine.
	case awaitingWipe:
		return wiped || leftGit
	case wiping:
		hasNewMember := observed && etcd.Has(seen.Etcd.MemberID)
		return wiped || hasNewMember || leftGit
	case restartingService:
		return leftGit
	}
	return false
}

// repairPhase is the phase of a repair's reset or reboot. A boot gets at most one that it accepts.
type repairPhase int

const (
	repairDue repairPhase = iota
	// repairRefused is repeated after a delay.
	repairRefused
	repairSent
	// repairIgnored was sent at least MendCap ago, and the machine has not rebooted.
	repairIgnored
)

func repairPhaseOf(in *core.Input, join *clusterstate.JoinState, boot string) repairPhase {
	if join.BootID == "" {
		if join.Step != clusterstate.JoinRemoved && tooSoon(in, join) {
			return repairRefused
		}
		return repairDue
	}
	if join.BootID != boot {
		return repairDue
	}
	if in.Elapsed(join.ActAt) < in.Timing.MendCap {
		return repairSent
	}
	return repairIgnored
}
