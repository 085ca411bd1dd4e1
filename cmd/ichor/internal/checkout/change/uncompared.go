package change

import (
	"cmp"
	"fmt"
	"slices"

	"ichor.maesh.dev/gitsource/relocation"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

// uncompared reports the proposed clusters that Old lacks only because the base could not be read.
func (c *Change) uncompared(base relocation.Earlier) (findings []validate.Finding) {
	for _, cluster := range c.Proposal.Fleet.Clusters {
		name := cluster.Metadata.Name
		if c.Old.Cluster(name) != nil {
			continue
		}
		file := cmp.Or(base.Moved[name], cluster.Source.File)
		broken := slices.ContainsFunc(base.Problems, func(p schema.Problem) bool { return p.File == file })
		var cause string
		switch {
		case slices.Contains(base.Unknown, name):
			cause = "it is not in this directory there, and the rest of the repository cannot be read completely; " +
				"exclude the files of other tools in " + schema.IgnoreFile + ", in a separate change"
		case broken && c.Repo.Checkout.Shallow(): // With the whole history, a cluster that was never readable is new.
			cause = file + " is invalid there, and this shallow clone has no earlier version; run 'git fetch --unshallow'"
		default:
			continue
		}
		findings = append(findings, validate.Finding{Rule: validate.RuleSchema, Severity: validate.Warning, Position: cluster.Source.Position,
			Kind: schema.KindCluster, Name: name, Cluster: name, Message: printable.Text(fmt.Sprintf("cannot compare %s with the base: %s", name, cause))})
	}
	return findings
}
