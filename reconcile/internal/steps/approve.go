package steps

import (
	"fmt"

	"ichor.maesh.dev/schema"
)

// ApproveRemedy tells how to approve a machine. The command works only in maintenance mode.
func ApproveRemedy(m *schema.TalosMachine) string {
	return approveRemedy(m.Metadata.Name, m.Spec.ClusterRef.Name)
}

// ApproveAllRemedy tells how to approve a cluster's machines.
func ApproveAllRemedy(cluster string) string { return approveRemedy("--all", cluster) }

func approveRemedy(what, cluster string) string {
	return fmt.Sprintf("run 'ichor approve %s --cluster %s --push', or set spec.approved: true on a machine that is already installed", what, cluster)
}

// ReapproveRemedy tells how to renew the approval of a machine in maintenance mode.
func ReapproveRemedy(cluster, machine string) string {
	return fmt.Sprintf("run 'ichor approve %s --cluster %s --push' to renew spec.approvalDecision.at", machine, cluster)
}
