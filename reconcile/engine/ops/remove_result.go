package ops

import (
	"slices"
	"strings"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/talos"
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

func (s Situation) goodbye(r removed) diag.Message {
	out := s.deleted(r)
	inMaintenance := r.answers && r.seen.Mode == talos.ModeMaintenance
	switch {
	case r.controlPlane && s.beforeEtcd():
		return diag.Newf("removed %s: it never joined etcd, which is not bootstrapped yet; the machine was declared gone and was not wiped", r.name)
	case s.Spec.Node.Gone:
		return diag.Newf("removed %s: %s; the machine was declared gone and was not wiped", r.name, out)
	case inMaintenance && s.sent(core.ActResetMachine) == 0:
		return diag.Newf("removed %s: %s; it was already in maintenance mode and could not be wiped, so its disk may still hold etcd and pod data",
			r.name, out).With(remedy.Reclaim(r.name).As("check").Then(remedy.Edit("delete its YAML")))
	case inMaintenance && r.controlPlane && etcdLeftOn(r.seen) != "":
		return diag.Newf("removed %s: STATE and EPHEMERAL are wiped, it is in maintenance mode, and %s; "+
			"the ETCD partition on %s was not wiped and may still hold etcd data", r.name, out, etcdLeftOn(r.seen)).
			With(remedy.Reclaim(r.name).Then(remedy.Edit("delete its YAML")))
	case r.answers && s.Spec.Node.EraseSystemDisk:
		return diag.Newf("removed %s: its system disk is erased, and %s; approve it to install it again, or delete its YAML", r.name, out)
	case inMaintenance:
		return diag.Newf("removed %s: it is wiped and in maintenance mode, and %s; approve it to install it again, or delete its YAML", r.name, out)
	}
	return diag.Newf("removed %s: it is off, and %s; the wipe could not be verified because the machine powered off; delete its YAML", r.name, out)
}

// etcdLeftOn returns a disk that still has an ETCD partition, or "".
func etcdLeftOn(seen core.Seen) string {
	for _, disk := range seen.Disks {
		if slices.ContainsFunc(disk.Contents, func(content string) bool { label, _ := talos.PartitionOf(content); return label == "ETCD" }) {
			return disk.Path
		}
	}
	return ""
}
