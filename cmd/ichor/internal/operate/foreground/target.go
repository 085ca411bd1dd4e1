package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/file/filecache"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
)

var errShallow = failure.New(errors.New("the checkout is a shallow clone, and each commit since the last run must be validated"), "run 'git fetch --unshallow'")

// applyTarget is the commit to apply, and the clusters in it that were selected.
type applyTarget struct {
	checkout *gitsource.Checkout
	head     *gitsource.Revision
	fleet    *schema.Fleet
	paths    []string
	clusters []*schema.TalosCluster
	// operations is set if head is the applied commit, and the cluster stays on it. It has the operation files.
	operations *gitsource.Revision
}

func (t applyTarget) names() []string {
	return xslices.Map(t.clusters, func(c *schema.TalosCluster) string { return c.Metadata.Name })
}

// target selects the clusters at HEAD. It refuses changes that the user would expect to be applied.
func (r *Runner) target(ctx context.Context, args []string) (t applyTarget, err error) {
	t.checkout, err = gitsource.OpenCheckout(r.Dir)
	if err != nil {
		return t, failure.New(err, "run 'git init' and commit the fleet, or set --fleet to its checkout")
	}
	switch files, err := (worktree.Tree{Dir: t.checkout.Dir}).Uncommitted(ctx); {
	case err != nil:
		return t, failure.New(err, "")
	case len(files) > 0:
		return t, failure.New(fmt.Errorf("only commits are applied, and these files are not committed: %s", plural.List(files, 5)), "commit or stash them")
	}
	if t.checkout.Shallow() {
		return t, errShallow
	}
	t.head, err = t.checkout.Revision("HEAD")
	if err != nil {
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

// appliedTarget selects a cluster at its applied commit. HEAD supplies only the operation files, and
// the working tree nothing.
func (r *Runner) appliedTarget(ctx context.Context, cluster string) (applyTarget, error) {
	checkout, head, err := r.openHead()
	if err != nil {
		return applyTarget{}, err
	}
	// This refuses a branch that is behind, which the operation's commit would make look like a replacement.
	base, err := r.appliedBase(ctx, applyTarget{checkout: checkout, head: head}, cluster)
	if err != nil {
		return applyTarget{}, err
	}
	applied, err := checkout.Revision(base.commit)
	if err != nil {
		return applyTarget{}, failure.New(err, "run 'ichor apply' first")
	}
	fleet, _ := access.LoadFleet(applied.Tree, r.Paths) // Its problems did not stop this cluster.
	declared := fleet.Cluster(cluster)
	if declared == nil {
		return applyTarget{}, failure.New(fmt.Errorf("the applied commit %.12s has no TalosCluster %s", applied.Commit, cluster),
			"check the name and --path; if the fleet has moved, run 'ichor apply' first")
	}
	return applyTarget{checkout: checkout, head: applied, fleet: fleet, paths: r.Paths, clusters: []*schema.TalosCluster{declared}, operations: head}, nil
}

func (r *Runner) openHead() (*gitsource.Checkout, *gitsource.Revision, error) {
	checkout, err := gitsource.OpenCheckout(r.Dir)
	if err != nil {
		return nil, nil, failure.New(err, "")
	}
	if checkout.Shallow() {
		return nil, nil, errShallow
	}
	head, err := checkout.Revision("HEAD")
	return checkout, head, err
}

// onlyOperationsUntil reports whether a revision follows the target's, and no commit in between
// changes anything but operation files.
func (t applyTarget) onlyOperationsUntil(ctx context.Context, revision *gitsource.Revision) bool {
	touched, err := worktree.Tree{Dir: t.checkout.Dir}.Touched(ctx, t.head.Commit, revision.Commit)
	if err != nil {
		return false
	}
	fleet, _ := access.LoadFleet(revision.Tree, t.paths) // A file that does not decode is not an operation.
	// The commit of an operation also deletes forgotten ones. It never deletes a removal, which the rules read.
	deleted := xslices.Filter(t.fleet.Operations, func(op *schema.TalosOperation) bool {
		return !op.Spec.IsRemoval() && filecache.ID(revision.Tree, op.Source.File) == ""
	})
	operations := map[string]bool{}
	for _, op := range slices.Concat(fleet.Operations, deleted) {
		operations[op.Source.File] = true
		operations[op.Source.File+operation.SignatureSuffix] = true
	}
	if slices.ContainsFunc(touched, func(file string) bool { return !operations[file] }) {
		return false
	}
	// An operation may have replaced another document in its file.
	return reconcile.SameDeclaration(t.fleet, fleet, t.names()[0])
}
