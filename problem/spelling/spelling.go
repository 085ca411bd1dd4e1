// Package spelling names the command for each type of operation. Help, messages and the web UI
// all use these names.
package spelling

import (
	"strings"

	"ichor.maesh.dev/schema"
)

var byKind = map[schema.OperationKind]string{
	schema.OperationAdopt:        "node adopt",
	schema.OperationAdoptCluster: "cluster adopt",
	schema.OperationBootstrap:    "cluster bootstrap",
	schema.OperationCARotation:   "cluster rotate-ca",
	schema.OperationShutdown:     "cluster shutdown",
	schema.OperationEtcdBackup:   "backup now",
	schema.OperationEtcdRestore:  "restore --live",
}

// Of returns the words after "ichor" that create an operation, such as "node reboot".
func Of(t schema.OperationType) string {
	if name, known := byKind[t.Kind]; known {
		return name
	}
	if action, onEtcd := strings.CutPrefix(t.Action, "etcd-"); onEtcd {
		return "etcd " + action
	}
	if t.Kind == schema.OperationNode {
		return "node " + t.Action
	}
	return "operation " + string(t.Kind)
}
