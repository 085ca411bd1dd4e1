package ops

import (
	"strings"

	"ichor.maesh.dev/reconcile/internal/core"
)

// deleted describes what a removal did to the machine's etcd member and Node. Both may belong to
// another machine by now, as when a disk has moved to a new mainboard.
func (s Situation) deleted(r removed) string {
	memory := s.Next.Machines[r.name]
	deletedNode, removedMember := s.sent(core.ActDeleteNode) > 0, s.Op.Member != ""
	node := "it has no Node"
	for name, n := range s.In.Kubernetes.Nodes {
		if strings.EqualFold(n.Name, memory.Hostname) {
			node = "its Node is kept for " + name
		}
	}
	if deletedNode {
		node = "its Node is deleted"
	}
	switch id, _ := core.MemberKey(memory.MemberID); {
	case !r.controlPlane:
		return node
	case removedMember && deletedNode:
		return "its etcd member and Node are deleted"
	case removedMember:
		return "its etcd member is deleted and " + node
	case s.Etcd.Machine[id] != "":
		return "its etcd member is kept for " + s.Etcd.Machine[id] + " and " + node
	}
	return "it has no etcd member and " + node
}
