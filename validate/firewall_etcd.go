package validate

import (
	"slices"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/ingress"
	"ichor.maesh.dev/talos/machineconfig/transition"
)

const ruleEtcdJoin = "etcd-join"

// checkEtcdJoin reports an etcd that listens on no address that a new member can learn. The message names no
// address, so that a cluster that has the mistake keeps the same finding when its machines change.
func (c *configs) checkEtcdJoin(groups *findingGroups, cluster *schema.TalosCluster, members []int, evaluated *ingress.Cluster) {
	join := evaluated.EtcdJoin()
	controlPlanes := slices.DeleteFunc(slices.Clone(members), func(n int) bool { return c.fleet.Machines[n].Spec.Role != schema.RoleControlPlane })
	// A patch that cannot be decrypted may enable discovery.
	if join == ingress.JoinWorks || slices.ContainsFunc(controlPlanes, func(n int) bool { return c.tries[n].partial }) {
		return
	}
	severity, problem := Warning, "new control planes may be unable to join etcd, because it may not listen on the Node's address"
	if join == ingress.JoinFails {
		problem = "new control planes cannot join etcd, because it does not listen on the Node's address"
		if !transition.LostPath.AllowedBy(cluster) {
			severity = Error
		}
	}
	for _, n := range controlPlanes {
		groups.add(c.fleet.Machines[n], ruleEtcdJoin, severity, place(&cluster.Source, "spec.patches"), problem+
			", and without discovery they learn no other; set the control planes' nodeIP.validSubnets to etcd's subnets, "+
			"list both networks in etcd's listenSubnets, or enable the discovery service")
	}
}
