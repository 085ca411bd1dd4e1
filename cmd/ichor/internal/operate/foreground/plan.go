package foreground

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
)

// clusterPlan is the live plan of one cluster for a foreground run.
type clusterPlan struct {
	plan.Cluster
	base appliedBase
}

// planApply writes the live plan of each cluster to out. It fails if the commit is refused.
func (r *Runner) planApply(ctx context.Context, target applyTarget, out io.Writer) (plans []clusterPlan, err error) {
	for _, cluster := range target.clusters {
		base, err := r.appliedBase(ctx, target, cluster.Metadata.Name)
		if err != nil {
			return nil, err
		}
		report, err := r.livePlan(ctx, target, cluster, base.commit)
		if err != nil {
			return nil, err
		}
		r.draft.describeIn(report)
		if removals := r.awaitedRemovals(ctx, cluster.Metadata.Name, report); removals != nil {
			return nil, removals
		}
		if err := r.Host.WritePlan(report, out); err != nil {
			return nil, failure.New(err, "")
		}
		if base.drops {
			fmt.Fprintf(out, "  note: HEAD replaces the applied commit %.12s, which is not in its history\n", base.commit)
		}
		fmt.Fprintln(out)
		// A rule that is newer than the applied commit must not stop its backups.
		if report.Refused && base.commit != target.head.Commit {
			return nil, failure.Refuse(errors.New("the commit is refused; nothing was applied"), "correct it in a new commit")
		}
		for _, c := range report.Clusters {
			plans = append(plans, clusterPlan{c, base})
		}
	}
	return plans, nil
}

// appliedBase is the commit that a cluster is on. Upgrades start from a difference between commits,
// so a plan without it would omit them.
type appliedBase struct {
	// commit is empty if the cluster has none, or the checkout lacks it.
	commit string
	// rewinds is set if HEAD does not descend from it, and drops if no ancestor has its content either.
	rewinds, drops bool
}

// maxSquashSearch is how many commits are compared with one that a squash merge may have replaced.
const maxSquashSearch = 1000

func (r *Runner) appliedBase(ctx context.Context, target applyTarget, cluster string) (appliedBase, error) {
	status, err := r.Host.Status(ctx, cluster)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		return appliedBase{}, nil
	case errors.Is(err, statefile.ErrOtherBundle):
		return appliedBase{}, failure.New(err, "to create a new cluster of this name instead, set --state to a new directory")
	case err != nil:
		return appliedBase{}, failure.New(err, "")
	}
	commit := status.Revision.Applied
	applied, err := target.checkout.Revision(commit)
	switch {
	case commit == "" || err != nil && r.AllowRewind:
		return appliedBase{}, nil
	case err != nil:
		return appliedBase{}, notInHistory(cluster, commit)
	}
	fork, _ := target.checkout.Parted(target.head, applied)
	switch fork := cmp.Or(fork, &gitsource.Revision{}).Commit; {
	case fork == commit:
		return appliedBase{commit: commit}, nil
	case fork == target.head.Commit && !r.AllowRewind:
		return appliedBase{}, failure.Refuse(fmt.Errorf("%s is on commit %.12s, which is not in the history of HEAD, but ahead of it", cluster, commit),
			"pull, or merge the branch that has it; to go back to HEAD, run 'ichor apply --allow-rewind'")
	}
	return appliedBase{commit: commit, rewinds: true, drops: !hasContent(target, applied)}, nil
}

// hasContent reports whether HEAD or a recent ancestor has the same files as a commit.
func hasContent(target applyTarget, commit *gitsource.Revision) bool {
	left := maxSquashSearch
	for ancestor := range target.checkout.Ancestors(target.head) {
		if left--; ancestor.TreeHash == commit.TreeHash || left == 0 {
			return left > 0
		}
	}
	return target.head.TreeHash == commit.TreeHash
}

func notInHistory(cluster, commit string) error {
	return failure.Refuse(fmt.Errorf("%s is on commit %.12s, which is not in the history of HEAD", cluster, commit),
		"pull, or merge the branch that has it; if you amended or rebased that commit, run 'ichor apply --allow-rewind'")
}

// livePlan plans one cluster as 'ichor plan --live' does.
func (r *Runner) livePlan(ctx context.Context, target applyTarget, cluster *schema.TalosCluster, base string) (*plan.Report, error) {
	request := PlanRequest{Cluster: cluster, Checkout: target.checkout, Commit: target.head.Commit, Base: base, Existing: r.Existing}
	request.Applied = base == target.head.Commit
	request.Only = r.digests()
	request.Draft = r.draft
	if target.operations != nil {
		request.Fleet = target.fleet
		request.Operations, _ = access.LoadFleet(target.operations.Tree, r.Paths) // A later run reports its problems.
	}
	if !r.DryRun {
		request.Patience = r.Timing.ComeBack
		began := r.Clock.Now()
		request.Waiting = func(machine string) {
			left := max(0, request.Patience-r.Clock.Since(began)).Round(time.Second)
			fmt.Fprintf(r.Err, "Waiting for %s to finish its reboot before planning. Ichor plans without it in %s.\n", printable.Text(machine), left)
		}
	}
	report, err := r.Host.Plan(ctx, request)
	return report, cmp.Or(err, ctx.Err()) // An observation that was cut short shows the machines as unreachable.
}
