package validate

import (
	"slices"

	"ichor.maesh.dev/schema"
)

// Stopped groups findings by what they block in the agent. Warnings block nothing.
type Stopped struct {
	// All holds the findings without a cluster, which block every cluster.
	All []Finding
	// Clusters holds the findings that block one cluster, by name.
	Clusters map[string][]Finding
	// Documents holds the findings that reject only their own document, because it is a test or of
	// a kind that the agent ignores and so cannot affect its cluster.
	Documents []Finding
	// Held holds the [RuleApprovalCap] findings, which hold approvals instead of rejecting the
	// change.
	Held []Finding
}

// Stops groups findings by what they block in an agent that ignores the kinds in leftAlone.
func Stops(findings []Finding, leftAlone ...string) Stopped {
	stopped := Stopped{Clusters: map[string][]Finding{}}
	for _, f := range findings {
		switch {
		case f.Severity == Warning:
		case f.Rule == RuleNotYet || f.Kind == schema.KindPolicyTest || slices.Contains(leftAlone, f.Kind):
			stopped.Documents = append(stopped.Documents, f)
		case f.Rule == RuleApprovalCap:
			stopped.Held = append(stopped.Held, f)
		case f.Cluster == "":
			stopped.All = append(stopped.All, f)
		default:
			stopped.Clusters[f.Cluster] = append(stopped.Clusters[f.Cluster], f)
		}
	}
	return stopped
}

// Of returns the findings that block a cluster: its own and those in All.
func (s Stopped) Of(cluster string) []Finding {
	own := s.Clusters[cluster]
	stopping := make([]Finding, 0, len(own)+len(s.All))
	return append(append(stopping, own...), s.All...)
}
