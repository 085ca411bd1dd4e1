package core

import (
	"slices"

	"ichor.maesh.dev/statefile"
)

const LockBootstrap = "bootstrap"

// OwnLock says whether the lock is one of those that the agent's own acts take.
func OwnLock(l *statefile.Lock) bool {
	return slices.Contains([]string{LockRollout, LockJoins, LockBootstrap}, l.Holder) || IsOperationLock(l)
}

const LockRollout = "rollout"

// ReleaseLock gives the cluster lock back if the holder has it.
func ReleaseLock(next *statefile.State, holder string) {
	if next.Lock != nil && next.Lock.Holder == holder {
		next.Lock = nil
	}
}

const LockJoins = "joins"
