package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"ichor.maesh.dev/cmd/ichor/internal/change"
	"ichor.maesh.dev/gitsource"
	"ichor.maesh.dev/internal/scrub"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// clusterPlan is the live plan of one cluster for a foreground run.
type clusterPlan struct {
	plan.Cluster
	base appliedBase
}

// planApply writes the live plan of each cluster to out. It fails if the commit is refused.
func (a *app) planApply(ctx context.Context, f *applyFlags, target applyTarget, out io.Writer) (plans []clusterPlan, err error) {
	for _, cluster := range target.clusters {
		base, err := a.appliedBase(ctx, f, target, cluster.Metadata.Name)
		if err != nil {
			return nil, err
		}
		report, err := a.livePlan(ctx, f, target, cluster, base.commit)
		if err != nil {
			return nil, err
		}
		if err := a.writePlan(report, out); err != nil {
			return nil, cannot(err, "")
		}
		if base.drops {
			fmt.Fprintf(out, "  note: HEAD replaces the applied commit %.12s, which is not in its history\n", base.commit)
		}
		fmt.Fprintln(out)
		// A rule that is newer than the applied commit must not stop its backups.
		if report.Refused && base.commit != target.head.Commit {
			return nil, answerNo(errors.New("the commit is refused; nothing was applied"), "correct it in a new commit")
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

func (a *app) appliedBase(ctx context.Context, f *applyFlags, target applyTarget, cluster string) (appliedBase, error) {
	status, err := (&statusFlags{state: f.agent.state, fleet: f.fleet}).read(ctx, []string{cluster}, a.clock.Now)
	switch {
	case errors.Is(err, statefile.ErrNotFound):
		return appliedBase{}, nil
	case err != nil:
		return appliedBase{}, cannot(err, "if the state belongs to another cluster of this name, set --state to a new directory")
	}
	commit := status.Clusters[0].Revision.Applied
	applied, err := target.checkout.Revision(commit)
	switch {
	case commit == "" || err != nil && f.agent.allowRewind:
		return appliedBase{}, nil
	case err != nil:
		return appliedBase{}, notInHistory(cluster, commit)
	}
	fork, _ := target.checkout.Parted(target.head, applied)
	switch fork := cmp.Or(fork, &gitsource.Revision{}).Commit; {
	case fork == commit:
		return appliedBase{commit: commit}, nil
	case fork == target.head.Commit && !f.agent.allowRewind:
		return appliedBase{}, answerNo(fmt.Errorf("%s is on commit %.12s, which is not in the history of HEAD, but ahead of it", cluster, commit),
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
	return answerNo(fmt.Errorf("%s is on commit %.12s, which is not in the history of HEAD", cluster, commit),
		"pull, or merge the branch that has it; if you amended or rebased that commit, run 'ichor apply --allow-rewind'")
}

// plannedRun is the foreground run that a plan precedes.
type plannedRun struct {
	plan.Foreground
	commit   string
	existing []string
}

// livePlan plans one cluster as 'ichor plan --live' does.
func (a *app) livePlan(ctx context.Context, f *applyFlags, target applyTarget, cluster *schema.TalosCluster, base string) (*plan.Report, error) {
	dir := target.checkout.Dir
	for _, root := range f.agent.git.Paths {
		if within(root, cluster.Source.File) {
			dir = filepath.Join(target.checkout.Dir, root)
		}
	}
	c, err := change.LoadSince(dir, base)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	run := &plannedRun{commit: target.head.Commit, existing: f.agent.existing}
	if run.Applied = base == target.head.Commit; !f.dryRun {
		run.Patience = reconcile.DefaultTiming().Scaled(f.agent.timeScale).ComeBack
		run.Waiting = func(machine string) {
			fmt.Fprintf(a.err, "Waiting for %s to finish its reboot before planning.\n", a.clean(machine))
		}
	}
	return a.planChange(ctx, &planFlags{state: f.agent.state, live: true, trusted: f.agent.trusted, only: cluster.Metadata.Name,
		signers: f.agent.signers, bases: map[string]plan.RefusedBase{}, run: run}, c, scrub.New())
}

// submissions reads what a live plan needs to forecast a cluster's operations.
func (f *planFlags) submissions(ctx context.Context, store statefile.Store, cluster string) (found plan.Submissions, err error) {
	if found.Signers, err = f.signers.load(); err != nil {
		return found, err
	}
	if found.Inbox, _, err = statefile.ReadInbox(ctx, store, cluster); err != nil || f.run == nil {
		return found, err
	}
	beat, err := readHeartbeat(ctx, store, cluster)
	if found.RunExisting = f.run.existing; beat.Stop != nil && beat.Stop.Commit == f.run.commit {
		found.Refused = beat.Stop.Refused
	}
	return found, err
}
