package foreground

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/contract"
)

// OperationPlan is all that the run of an unsigned operation would do.
type OperationPlan struct {
	// More says what the run would do besides the operation, or is empty. If it is set, the user
	// must accept the plan through [Runner.ConfirmMore].
	More string

	proposal *submit.Proposal
	target   applyTarget
	cluster  clusterPlan
	text     string
}

// Cluster returns the live plan of the operation's cluster.
func (p *OperationPlan) Cluster() plan.Cluster { return p.cluster.Cluster }

// AwaitTurn waits until no other run manages the operation's cluster, because a plan made during
// one would soon be outdated. It returns [ErrAgentStarted] if an agent does.
func (r *Runner) AwaitTurn(ctx context.Context, p *submit.Proposal) error {
	r.operations = withControlled(p.Draft.Operation, p.Draft.Data)
	holder, err := r.awaitOtherRuns(ctx, []string{p.Draft.Target.Cluster.Name()})
	if holder != "" {
		return ErrAgentStarted
	}
	if waits, is := errors.AsType[*WaitError](err); is {
		waits.Hint = "run the command again"
	}
	return err
}

// PlanOperation plans the run of an operation before it is signed. It changes nothing.
func (r *Runner) PlanOperation(ctx context.Context, p *submit.Proposal) (*OperationPlan, error) {
	target, err := r.operationTarget(ctx, p)
	if err != nil {
		return nil, err
	}
	r.draft, err = newDraft(p)
	if err != nil {
		return nil, err
	}
	r.operations = withControlled(p.Draft.Operation, p.Draft.Data)
	r.Existing = append(r.Existing, p.Draft.Operation.Metadata.Name) // It is new, even if the state is too.
	var text strings.Builder
	plans, err := r.planApply(ctx, target, &text)
	if err != nil {
		fmt.Fprint(r.Out, text.String())
		return nil, err
	}
	if len(plans) == 0 {
		return nil, fmt.Errorf("commit %.12s has no plan for %s", target.head.Commit, target.names()[0])
	}
	if err := checkAdoptable(p.Draft.Operation.Spec, plans[0].Cluster); err != nil {
		return nil, err
	}
	more := beyondOperations(target, plans[0], r.digests())
	if node := p.Draft.Operation.Spec.Node; more == "" && node != nil && node.Action == schema.ActionRetry {
		more = "the retry continues the change on every machine that lacks it"
	}
	return &OperationPlan{More: more, proposal: p, target: target, cluster: plans[0], text: text.String()}, nil
}

func (r *Runner) operationTarget(ctx context.Context, p *submit.Proposal) (applyTarget, error) {
	cluster := p.Draft.Target.Cluster.Name()
	if p.AtApplied {
		return r.appliedTarget(ctx, cluster)
	}
	return r.target(ctx, []string{cluster})
}

// ConfirmMore shows the whole plan and asks for it, in place of the operation's own question.
// --yes does not answer, because it was given for the operation alone.
func (r *Runner) ConfirmMore(ctx context.Context, p *OperationPlan) error {
	fmt.Fprint(r.Out, "\n", p.text)
	if !r.asks() {
		return &WaitError{Err: fmt.Errorf("nothing was signed, because %s", p.More),
			Hint: "to do all of it, repeat this command with --follow=false, and then run 'ichor apply'"}
	}
	fmt.Fprintf(r.Err, "There is no agent, and %s.\n", printable.Text(p.More))
	names := namesToType(p.cluster.Cluster)
	if own := p.proposal.Plan.Confirm; own != "" && !slices.Contains(names, own) {
		names = append(names, own)
	}
	if len(names) == 0 {
		fmt.Fprint(r.Err, "Sign the operation and run all of this? [y/N] ")
		if !r.answeredYes(ctx) {
			return failure.Refuse(errors.New("nothing was signed"), "")
		}
	}
	for _, name := range names {
		fmt.Fprintf(r.Err, "Type %s to sign the operation and run all of this: ", printable.Text(name))
		if given, _ := r.ReadLine(ctx); given != name {
			return failure.Refuse(fmt.Errorf("%q does not match %s; nothing was signed", given, name), "")
		}
	}
	return nil
}

// agreement returns the terms that the user has accepted with the plan.
func (p *OperationPlan) agreement(digests []string) agreement {
	agreed := agreeOnAll([]clusterPlan{p.cluster})
	if p.More != "" {
		if p.proposal.LeavesChanges() {
			agreed.only = digests // A later commit may revert the change, so it must reach no further machine.
		}
		return agreed
	}
	agreed.contracts[p.cluster.Name] = contract.New(p.cluster.Terms.OnlyFor(digests...))
	if !adopts(p.cluster) { // An adoption includes its rollout.
		agreed.only = digests
	}
	return agreed
}

// beyondOperations says what a run would do besides the given operations, or returns "". Unfinished
// work of the applied commit counts only if it has begun on a machine, because the run starts none.
func beyondOperations(target applyTarget, p clusterPlan, digests []string) string {
	for _, o := range p.Operations {
		makesCalls := o.Kind != string(schema.OperationCancel) && !o.OnlyWaits
		if makesCalls && !slices.Contains(digests, o.Digest) {
			return "a run would also advance operation " + o.Name
		}
	}
	reboots := slices.ContainsFunc(p.Disruptions, func(d contract.Disruption) bool {
		// An unreachable machine may turn out to be new, but the run of an adoption alone does not install it.
		return d.Operation == "" && !slices.Contains(p.Unreachable, d.Machine)
	})
	changesBackups := len(p.Backups) > 0 && p.base.commit != ""
	changes := len(p.Steps) > 0 || changesBackups || p.TakesControl
	switch {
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

// checkAdoptable refuses an adoption that would only pause, because one of its machines is unreachable.
func checkAdoptable(spec schema.OperationSpec, c plan.Cluster) error {
	var missing []string
	for _, name := range c.Unreachable {
		named := spec.Adopt != nil && spec.Adopt.MachineRef.Name == name
		if named || spec.Kind == schema.OperationAdoptCluster {
			missing = append(missing, name)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	hint := fmt.Sprintf("start %s or, if it is permanently down, run 'ichor node remove %[1]s --gone --cluster %s --follow'; then repeat this command", missing[0], c.Name)
	if spec.Kind == schema.OperationAdoptCluster {
		hint += fmt.Sprintf("; if etcd has lost its quorum, instead run 'ichor node adopt MACHINE --cluster %s --follow' for each control plane that responds", c.Name)
	}
	if len(c.Unreachable) == len(c.Machines) {
		hint = "check the machines' power and your network, and repeat this command"
	}
	return &WaitError{Err: fmt.Errorf("cannot reach %s for the adoption; nothing was signed", plural.List(missing, 10)), Hint: hint}
}

func adopts(p clusterPlan) bool {
	return slices.ContainsFunc(p.Operations, func(o plan.Operation) bool {
		return schema.OperationKind(o.Kind).IsAdoption()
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
	before := access.LoadEarlier(applied, target.fleet, target.paths)
	return reconcile.SameDeclaration(before, target.fleet, p.Name)
}
