// Package activity has the table of what may run together in a cluster. The agent consults it
// before it starts work, and so does the plan that is shown before an operation is signed.
package activity

import (
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// Work is an operation type, such as "node reboot", or something that the agent does on its own.
type Work string

// The agent's own work. Those that take the cluster lock are named like its holder.
const (
	FirstConfig Work = "first config"
	Join        Work = core.LockJoins
	Rollout     Work = core.LockRollout
	Upgrade     Work = core.LockUpgrade
	Backup      Work = "scheduled backup"
)

// Of returns the work of an operation kind and, for a node operation, its action.
func Of[Kind ~string](kind Kind, action string) Work {
	return Work(strings.TrimSpace(string(kind) + " " + action))
}

var lockFree = []Work{FirstConfig, Backup, Of(schema.OperationEtcdBackup, ""), Of(schema.OperationAdopt, ""), Of(schema.OperationAdoptCluster, "")}

// NeedsLock reports whether the work takes the cluster lock.
func (w Work) NeedsLock() bool { return !slices.Contains(lockFree, w) }

func (w Work) signed() bool {
	return !slices.Contains([]Work{FirstConfig, Join, Rollout, Upgrade, Backup}, w)
}

// Disruptive reports whether this version runs a recorded operation under the cluster lock.
func Disruptive(op *statefile.OperationState) bool {
	w := Of(op.Kind, op.Action)
	return w.NeedsLock() && slices.ContainsFunc(schema.OperationTypes(), func(t schema.OperationType) bool {
		return Of(t.Kind, t.Action) == w && t.Target != schema.TargetOperation
	})
}
