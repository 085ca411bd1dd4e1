package schema

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
)

// AdoptionOf returns the operation body for the approved ones among a cluster's machines.
func AdoptionOf(machines []*TalosMachine) AdoptClusterOperation {
	var lines []string
	for _, m := range machines {
		if m.Spec.Approved {
			lines = append(lines, m.Metadata.Name+" "+strings.ToLower(m.Spec.UUID)+"\n")
		}
	}
	slices.Sort(lines)
	return AdoptClusterOperation{len(lines), fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(lines, ""))))}
}

func summarizeAdoptCluster(s OperationSpec) string {
	return fmt.Sprintf("adopts the cluster %s: %s with the digest %s", s.ClusterRef.Name,
		plural.Of(s.AdoptCluster.Machines, "approved machine", "approved machines"), s.AdoptCluster.Digest)
}
