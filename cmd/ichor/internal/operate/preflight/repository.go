package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/validate"
)

var gitFixes = map[gitsource.Reason]string{
	gitsource.ReasonUnreachable:  "check --repo and the network",
	gitsource.ReasonUnauthorized: "give --ssh-key or --git-token-file read access to the repository",
	gitsource.ReasonUntrusted:    "add the server's key to --known-hosts, or its CA to --git-ca",
	gitsource.ReasonEmpty:        "commit and push the fleet",
	gitsource.ReasonBranch:       "push the branch, or correct --branch",
	gitsource.ReasonPath:         "correct --path",
	gitsource.ReasonCredentials:  "correct the Git credential flags; a protected key needs --ssh-passphrase-file",
}

// checkGit returns the files that the other checks use, or nil.
func (c *checker) checkGit(ctx context.Context) fs.FS {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	revision, err := c.Revision(ctx)
	if err != nil {
		fix := "check --repo and the Git credential flags"
		if gitErr, ok := errors.AsType[*gitsource.Error](err); ok {
			fix = cmp.Or(gitFixes[gitErr.Reason], fix)
		}
		c.report("git", failed(err, fix))
		return c.Checkout
	}
	c.report("git", passed("fetched commit %.12s (%s)", revision.Commit, revision.Subject))
	return revision.Tree
}

// checkFleet loads the fleet and returns the selected clusters.
func (c *checker) checkFleet(tree fs.FS) []*schema.TalosCluster {
	if tree == nil {
		c.report("fleet", skipped("no repository or checkout to read"))
		return nil
	}
	var problems []schema.Problem
	c.fleet, problems = access.LoadFleet(tree, c.Paths)
	clusters := slices.DeleteFunc(slices.Clone(c.fleet.Clusters), func(cluster *schema.TalosCluster) bool {
		return c.Cluster != "" && cluster.Metadata.Name != c.Cluster
	})
	findings := append(validate.FromProblems(problems), c.Rules.Check(nil, c.fleet, validate.WithProblems(problems))...)
	// A cluster may run with a tolerated mistake.
	switch n := slices.IndexFunc(findings, func(f validate.Finding) bool { return f.Severity == validate.Error && !f.Tolerated() }); {
	case n >= 0:
		c.report("fleet", failed(fmt.Errorf("%s: %s", findings[n].File, findings[n].Message), "run 'ichor validate' and correct the errors"))
	case len(clusters) == 0:
		c.report("fleet", failed(errors.New("no matching cluster found"), "check --cluster and --path, or create one with 'ichor init'"))
	default:
		c.report("fleet", passed("%s, %s", plural.Of(len(c.fleet.Clusters), "cluster", "clusters"), plural.Of(len(c.fleet.Machines), "machine", "machines")))
	}
	return clusters
}
