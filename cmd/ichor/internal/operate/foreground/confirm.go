package foreground

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/contract"
)

// agreement is what the user has confirmed for one run.
type agreement struct {
	contracts map[string]*contract.Contract
	// rewinds is set if HEAD replaces a commit that a cluster is on.
	rewinds bool
	// only, if set, are the digests of the operations with which the run ends.
	only []string
}

// agreeOnPlan plans a run, and returns its terms once the user has accepted them. stopped is set if the
// previous plan of this command did not suffice.
func (r *Runner) agreeOnPlan(ctx context.Context, target applyTarget, stopped *unlistedError) (agreement, error) {
	plans, err := r.planApply(ctx, target, r.Out)
	if err != nil {
		return agreement{}, err
	}
	if !r.asks() {
		if stopped != nil {
			return agreement{}, &WaitError{Err: errors.New(stopped.Error()), Hint: "review the new plan, and run 'ichor apply' to confirm it"}
		}
		for _, p := range plans {
			if p.base.drops && !r.AllowRewind {
				return agreement{}, notInHistory(p.Name, p.base.commit)
			}
		}
	}
	// A run that has stopped needs more than its forecast shows, so it is never repeated unasked.
	if stopped == nil && !slices.ContainsFunc(plans, clusterPlan.needsConsent) {
		return agreeOnAll(plans), nil
	}
	return agreeOnAll(plans), r.confirmApply(ctx, target, plans)
}

// asks reports whether the user reads a plan before it runs.
func (r *Runner) asks() bool { return r.Interactive && !r.Yes }

// needsConsent is false for a plan that says that nothing would change, and permits no change.
func (p clusterPlan) needsConsent() bool {
	permitted := len(p.Terms.Disruptions) + len(p.Terms.Changing) + len(p.Terms.Steps)
	return p.Change != "same" || p.base.drops || permitted > 0
}

func agreeOnAll(plans []clusterPlan) agreement {
	agreed := agreement{contracts: map[string]*contract.Contract{}}
	for _, p := range plans {
		agreed.contracts[p.Name] = contract.New(p.Terms)
		agreed.rewinds = agreed.rewinds || p.base.rewinds
	}
	return agreed
}

// confirmApply asks for a yes, or for the name of each cluster or machine that loses data.
func (r *Runner) confirmApply(ctx context.Context, target applyTarget, plans []clusterPlan) error {
	manages := slices.ContainsFunc(target.clusters, func(c *schema.TalosCluster) bool { return !c.Spec.Observes() })
	dropsCommit := slices.ContainsFunc(plans, func(p clusterPlan) bool { return p.base.drops && !r.AllowRewind })
	needsConsent := manages || dropsCommit
	if r.Yes || !needsConsent {
		return nil
	}
	if !r.Interactive {
		return failure.New(errors.New("cannot confirm without a terminal; nothing was applied"), "review the plan, and pass --yes")
	}
	what := fmt.Sprintf("commit %.12s", target.head.Commit)
	if branch := (worktree.Tree{Dir: target.checkout.Dir}).Branch(ctx); branch != "" && branch != "main" && branch != "master" {
		what += " of branch " + printable.Text(branch)
	}
	typed := false
	for _, p := range plans {
		for _, name := range namesToType(p.Cluster) {
			fmt.Fprintf(r.Err, "This destroys data of %s. Type %[1]s to apply %s: ", printable.Text(name), what)
			if given, _ := r.ReadLine(ctx); given != name {
				return failure.Refuse(fmt.Errorf("%q does not match %s; nothing was applied", given, name), cancelHint(p.Cluster))
			}
			typed = true
		}
	}
	if typed {
		return nil
	}
	fmt.Fprintf(r.Err, "Apply %s to %s? [y/N] ", what, printable.Text(strings.Join(target.names(), ", ")))
	if !r.answeredYes(ctx) {
		return failure.Refuse(errors.New("nothing was applied"), "")
	}
	return nil
}

// namesToType returns the cluster's name if it is restored, and those of the other machines that are wiped.
func namesToType(c plan.Cluster) (names []string) {
	var restores []string
	for _, d := range c.Disruptions {
		name := d.Machine
		if d.Kind == contract.Restore {
			name, restores = c.Name, append(restores, d.Operation)
		} else if slices.Contains(restores, d.Operation) {
			continue
		}
		if d.Kind.DestroysData() && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// cancelHint names the command that withdraws a plan's first destructive operation, if it has one.
func cancelHint(c plan.Cluster) string {
	for _, o := range c.Operations {
		if slices.ContainsFunc(c.Disruptions, func(d contract.Disruption) bool { return d.Operation == o.Digest && d.Kind.DestroysData() }) {
			return fmt.Sprintf("to withdraw the operation, run 'ichor operation cancel %s --cluster %s'", o.Name, c.Name)
		}
	}
	return ""
}
