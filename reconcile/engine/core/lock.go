package core

import (
	"slices"

	"ichor.maesh.dev/statefile/clusterstate"
)

// The holders of the cluster lock, besides operations.
const (
	LockBootstrap = "bootstrap"
	LockJoins     = "joins"
	LockRollout   = "rollout"
	LockUpgrade   = "upgrade"
	// LockDefragment is held during each call of a scheduled defragmentation.
	LockDefragment = "defragment"
)

// OwnLock reports whether the lock belongs to one of the agent's procedures.
func OwnLock(l *clusterstate.Lock) bool {
	return slices.Contains([]string{LockRollout, LockJoins, LockBootstrap, LockUpgrade, LockDefragment}, l.Holder) || IsOperationLock(l)
}

// ReleaseLock releases the cluster lock if holder has it.
func ReleaseLock(next *clusterstate.State, holder string) {
	if next.Lock != nil && next.Lock.Holder == holder {
		next.Lock = nil
	}
}

// LockOwner returns the operation that holds the cluster lock, or nil.
func LockOwner(s *clusterstate.State) *clusterstate.OperationState {
	return FindOperation(s, func(op *clusterstate.OperationState) bool {
		return s.Lock != nil && !op.AcceptedAt.IsZero() && OperationLock(op.Digest) == s.Lock.Holder
	})
}
