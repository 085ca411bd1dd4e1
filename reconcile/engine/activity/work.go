// Package activity has the table of what may run together in a cluster. The agent consults it
// before it starts work, and so does the plan that is shown before an operation is signed.
package activity

import (
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Work is an operation type, such as "node reboot", or something that the agent does on its own.
type Work string

// The agent's own work.
const (
	InitialManifests Work = "initial manifests"
	LostConfig       Work = "lost config" // A first config without which a CA rotation cannot continue.
	FirstConfig      Work = "first config"
	Bootstrap        Work = "automatic bootstrap"
	Join             Work = core.LockJoins
	Upgrade          Work = core.LockUpgrade
	Manifests        Work = "manifest sync"
	Rollout          Work = core.LockRollout
	Upkeep           Work = "Node upkeep" // Leftover cordons, labels, taints and Longhorn evictions.
	KubeProxy        Work = "kube-proxy removal"
	Defragment       Work = core.LockDefragment
)

// Own lists the work that needs no signature.
var Own = []Work{InitialManifests, LostConfig, FirstConfig, Bootstrap, Join, Upgrade, Manifests, Rollout, Upkeep, KubeProxy, Defragment}

// Of returns the work of an operation kind and, for a node operation, its action.
func Of[Kind ~string](kind Kind, action string) Work {
	return Work(strings.TrimSpace(string(kind) + " " + action))
}

var lockFree = []Work{InitialManifests, LostConfig, FirstConfig, Of(schema.OperationEtcdBackup, ""), Of(schema.OperationAdopt, ""),
	Of(schema.OperationAdoptCluster, ""), Of(schema.OperationNode, schema.ActionRetry)}

// NeedsLock reports whether the work takes the cluster lock, or needs it to be free.
func (w Work) NeedsLock() bool { return !slices.Contains(lockFree, w) }

// Holder returns the name under which the agent's own work takes the lock.
func (w Work) Holder() string {
	if w == Bootstrap { // The signed operation has the holder's name.
		return core.LockBootstrap
	}
	return string(w)
}

// HasLock reports whether the agent's own work holds the cluster lock.
func (w Work) HasLock(s *clusterstate.State) bool {
	return s.Lock != nil && s.Lock.Holder == w.Holder()
}

func (w Work) signed() bool { return !slices.Contains(Own, w) }

// Disruptive reports whether this version runs a recorded operation under the cluster lock.
func Disruptive(op *clusterstate.OperationState) bool {
	w := Of(op.Kind, op.Action)
	return w.NeedsLock() && slices.ContainsFunc(schema.OperationTypes(), func(t schema.OperationType) bool {
		return Of(t.Kind, t.Action) == w && t.Target != schema.TargetOperation
	})
}
