package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/preflight"
	"ichor.maesh.dev/cmd/ichor/internal/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/internal/xslices"
	"ichor.maesh.dev/schema"
)

// applyTarget is the commit to apply, and the clusters in it that were selected.
type applyTarget struct {
	checkout *gitsource.Checkout
	head     *gitsource.Revision
	fleet    *schema.Fleet
	paths    []string
	clusters []*schema.TalosCluster
}

func (t applyTarget) names() []string {
	return xslices.Map(t.clusters, func(c *schema.TalosCluster) string { return c.Metadata.Name })
}

// target selects the clusters at HEAD. It refuses changes that the user would expect to be applied.
func (r *Runner) target(ctx context.Context, args []string) (t applyTarget, err error) {
	if t.checkout, err = gitsource.OpenCheckout(r.Dir); err != nil {
		return t, failure.New(err, "run 'git init' and commit the fleet, or set --fleet to its checkout")
	}
	switch files, err := (worktree.Tree{Dir: t.checkout.Dir}).Uncommitted(ctx); {
	case err != nil:
		return t, failure.New(err, "")
	case len(files) > 0:
		return t, failure.New(fmt.Errorf("only commits are applied, and these files are not committed: %s", plural.List(files, 5)), "commit or stash them")
	}
	if t.checkout.Shallow() {
		return t, failure.New(errors.New("the checkout is a shallow clone, and each commit since the last run must be validated"), "run 'git fetch --unshallow'")
	}
	if t.head, err = t.checkout.Revision("HEAD"); err != nil {
		return t, failure.New(err, "create a cluster with 'ichor init' or 'ichor import', and commit it")
	}
	fleet, problems := access.LoadFleet(t.head.Tree, r.Paths)
	t.fleet, t.paths = fleet, r.Paths
	t.clusters = xslices.Filter(fleet.Clusters, func(c *schema.TalosCluster) bool { return len(args) == 0 || c.Metadata.Name == args[0] })
	switch {
	case len(problems) > 0 && (len(args) == 0 || len(t.clusters) == 0): // A cluster that does not decode would be left out.
		return t, failure.Refuse(fmt.Errorf("%s:%d: %s", problems[0].File, problems[0].Line, problems[0].Message), "run 'ichor validate' and correct the errors")
	case len(t.clusters) == 0:
		return t, failure.New(fmt.Errorf("commit %.12s has no TalosCluster %s", t.head.Commit, cmp.Or(cmp.Or(args...), "at all")), "check the name, --fleet and --path")
	}
	return t, nil
}

// warnUnrecoverable names the clusters whose secrets exist only in this checkout.
func (r *Runner) warnUnrecoverable(ctx context.Context, t applyTarget) {
	if !(worktree.Tree{Dir: t.checkout.Dir}).IsLocal(ctx) {
		return
	}
	for _, name := range t.names() {
		if problem, fix := preflight.Unrecoverable(t.fleet, name); problem != "" {
			fmt.Fprintf(r.Err, "warning: %s; %s\n", printable.Text(problem), printable.Text(fix))
		}
	}
}
