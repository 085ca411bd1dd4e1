package core

import (
	"slices"

	"ichor.maesh.dev/statefile"
)

const LockBootstrap = "bootstrap"

// OwnLock reports whether the lock belongs to one of the agent's procedures.
func OwnLock(l *statefile.Lock) bool {
	return slices.Contains([]string{LockRollout, LockJoins, LockBootstrap}, l.Holder) || IsOperationLock(l)
}

const LockRollout = "rollout"

// ReleaseLock releases the cluster lock if holder has it.
func ReleaseLock(next *statefile.State, holder string) {
	if next.Lock != nil && next.Lock.Holder == holder {
		next.Lock = nil
	}
}

const LockJoins = "joins"
