package foreground

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/cmd/ichor/internal/worktree"
	"ichor.maesh.dev/internal/contract"
	"ichor.maesh.dev/internal/failure"
	"ichor.maesh.dev/internal/plural"
	"ichor.maesh.dev/internal/printable"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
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
	var held bytes.Buffer
	out := r.Out
	if r.operations != nil && stopped == nil {
		out = &held // The user has read the operation's own plan.
	}
	plans, err := r.planApply(ctx, target, out)
	agreed := agreement{contracts: map[string]*contract.Contract{}}
	var more string
	for _, p := range plans {
		agreed.contracts[p.Name], agreed.rewinds = contract.New(p.Terms), agreed.rewinds || p.base.rewinds
		if out == &held {
			if more = beyondOperations(target, p, r.digests()); more == "" {
				agreed.contracts[p.Name] = contract.New(p.Terms.OnlyFor(r.digests()...))
				if !adopts(p) { // An adoption includes its rollout.
					agreed.only = r.digests()
				}
				return agreed, nil
			}
		}
	}
	_, _ = io.Copy(r.Out, &held)
	asks := r.Interactive && !r.Yes
	switch n := slices.IndexFunc(plans, func(p clusterPlan) bool { return p.base.drops }); {
	case err != nil:
		return agreed, err
	case stopped != nil && !asks:
		return agreed, &WaitError{Err: errors.New(stopped.Error()), Hint: "review the new plan, and run 'ichor apply' to confirm it"}
	case more != "" && !asks:
		return agreed, &WaitError{Err: fmt.Errorf("the operation has not run, because %s", more),
			Hint: fmt.Sprintf("run 'ichor apply' for all of it, or 'ichor operation cancel %s'", r.operations[0].name)}
	case n >= 0 && !asks && !r.AllowRewind:
		return agreed, notInHistory(plans[n].Name, plans[n].base.commit)
	case more != "":
		fmt.Fprintf(r.Err, "There is no agent, and %s.\n", printable.Text(more))
	}
	return agreed, r.confirmApply(ctx, target, plans)
}

// beyondOperations says what a run would do besides the given operations, or returns "". Unfinished
// work of the applied commit counts only if it has begun on a machine, because the run starts none.
func beyondOperations(target applyTarget, p clusterPlan, digests []string) string {
	for _, o := range p.Operations {
		if !slices.Contains(digests, o.Digest) && o.Kind != string(schema.OperationCancel) {
			return "a run would also advance operation " + o.Name
		}
	}
	reboots := slices.ContainsFunc(p.Disruptions, func(d contract.Disruption) bool { return d.Operation == "" })
	switch changes := len(p.Steps) > 0 || len(p.Backups) > 0 && p.base.commit != "" || p.TakesControl; {
	case len(p.Terms.InProgress) > 0:
		return "a run would also continue the change of " + plural.List(p.Terms.InProgress, 3)
	case adopts(p) && reboots:
		return "the adoption leads to reboots or installs"
	case adopts(p) && p.base.commit == "":
		return "" // Its plan says that the configs in Git are rolled out.
	case p.base.drops || changes && !sameFiles(target, p):
		return "a run would also apply commits that are not applied yet"
	}
	return ""
}

func adopts(p clusterPlan) bool {
	return slices.ContainsFunc(p.Operations, func(o plan.Operation) bool {
		return o.Kind == string(schema.OperationAdopt) || o.Kind == string(schema.OperationAdoptCluster)
	})
}

// sameFiles reports whether a cluster's files, apart from operations, are the same at HEAD as in its applied commit.
func sameFiles(target applyTarget, p clusterPlan) bool {
	if p.base.commit == "" {
		return false
	}
	applied, err := target.checkout.Revision(p.base.commit)
	if err != nil {
		return false
	}
	before, _ := access.LoadFleet(applied.Tree, target.paths)
	return reconcile.SameDeclaration(before, target.fleet, p.Name)
}

// confirmApply asks for a yes, or for the name of each cluster or machine that loses data.
func (r *Runner) confirmApply(ctx context.Context, target applyTarget, plans []clusterPlan) error {
	manages := slices.ContainsFunc(target.clusters, func(c *schema.TalosCluster) bool { return !c.Spec.Observes() })
	if r.Yes || !manages && !slices.ContainsFunc(plans, func(p clusterPlan) bool { return p.base.drops && !r.AllowRewind }) {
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
