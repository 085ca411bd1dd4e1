package change

import (
	"fmt"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// unknownAccepts warns of each new spec.rollout.workloads.accept that names no commit. A value that
// the base has too is left alone, because a rewritten history may have dropped its commit since.
func (c *Change) unknownAccepts() (findings []validate.Finding) {
	if c.Old == nil || c.Repo.Checkout.Shallow() {
		return nil
	}
	for _, cluster := range c.Proposal.Fleet.Clusters {
		name, hash := cluster.Metadata.Name, acceptOf(cluster)
		if hash == "" || hash == acceptOf(c.Old.Cluster(name)) {
			continue
		}
		if _, err := c.Repo.Checkout.Revision(hash); err != nil {
			findings = append(findings, validate.Finding{
				Rule: validate.RuleWorkloadAccept, Severity: validate.Warning, Kind: schema.KindCluster, Name: name, Cluster: name,
				Position: cluster.Source.At("spec.rollout.workloads.accept"),
				Message:  fmt.Sprintf("workloads.accept is %s, but this checkout has no such commit; copy the held commit's hash from 'ichor status'", hash),
			})
		}
	}
	return findings
}

func acceptOf(cluster *schema.TalosCluster) string {
	if cluster == nil || cluster.Spec.Rollout.Workloads == nil {
		return ""
	}
	return cluster.Spec.Rollout.Workloads.Accept
}
