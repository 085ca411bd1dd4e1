package ops

import "ichor.maesh.dev/schema"

// NeedsWorkingDefault reports whether an operation, which may be nil, restarts a machine and expects it back.
func NeedsWorkingDefault(node *schema.NodeOperation) bool {
	return node != nil && !node.SkipGates && (node.Action == schema.ActionReboot || node.Action == schema.ActionEtcdRejoin)
}
