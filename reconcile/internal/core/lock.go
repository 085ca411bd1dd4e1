package core

import (
	"slices"

	"ichor.maesh.dev/statefile"
)

// The holders of the cluster lock, besides operations.
const (
	LockBootstrap = "bootstrap"
	LockJoins     = "joins"
	LockRollout   = "rollout"
	LockUpgrade   = "upgrade"
)

// OwnLock reports whether the lock belongs to one of the agent's procedures.
func OwnLock(l *statefile.Lock) bool {
	return slices.Contains([]string{LockRollout, LockJoins, LockBootstrap, LockUpgrade}, l.Holder) || IsOperationLock(l)
}

// ReleaseLock releases the cluster lock if holder has it.
func ReleaseLock(next *statefile.State, holder string) {
	if next.Lock != nil && next.Lock.Holder == holder {
		next.Lock = nil
	}
}
