package submit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"k8s.io/utils/clock"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/cmd/ichor/internal/checkout/access"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/scrub"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/report/opplan"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

// Sources are what [Prepare] reads. Workspace, Rules, Scrubber and Clock are required.
type Sources struct {
	Workspace *Workspace
	// State opens the state backend once the target is found. The caller closes it after [Submit].
	// If State is nil, the plan ignores running and paused operations.
	State func(context.Context) (objectstore.Store, error)
	// IdentityFiles hold the age identities that decrypt the cluster's secrets.
	IdentityFiles []string
	// Rules returns the engine that validates the operation.
	Rules func() (*validate.Engine, error)
	// Scrubber receives every secret that is decrypted.
	Scrubber *scrub.Scrubber
	Clock    clock.WithTicker
	// Warn receives redacted warnings as they occur.
	Warn    func(message string)
	Restore RestoreSources
	// Observe, if set, updates a stored state from the machines, because no agent does.
	Observe func(context.Context, *clusterstate.State) (*clusterstate.State, *clusterstate.Details, error)
	// PreferApplied drafts the operation for the cluster's applied commit, unless it needs a later one.
	// Prepare then replaces the Fleet and ReadAt of the workspace.
	PreferApplied bool
	// Runner decides the commands in the remedies of a blocked plan.
	Runner remedy.Runner
	// OpenKubernetes, if set, lets the plan name the disruption budgets that block its drain, and
	// the volumes that it wipes.
	OpenKubernetes func(*secretbundle.Bundle, []string) (gate.Kubernetes, error)
}

// Request describes an operation and its destination. Prepare sets Confirm, and Life if that is zero.
type Request struct {
	runop.Request
	Destination Destination
	// Branch replaces the watched branch if Destination is [Git].
	Branch string
	// MergedByHand is set if the user takes the file to a protected branch, which requires a review.
	MergedByHand bool
	// ProposeLocalDataLoss drafts a restore as if local data loss were accepted, so that the user
	// can decide after reading the plan. See [Proposal.ConfirmLocalDataLoss].
	ProposeLocalDataLoss bool
	// At replaces the current time, so that a request can be prepared again and compared.
	At time.Time
}

// Proposal is an unsigned operation with its plan. It is valid while its sources are open.
type Proposal struct {
	// Draft.Data holds the exact bytes to sign, in the namespace Plan.Namespace.
	Draft *runop.Draft
	// Plan.Confirm, if set, is a name that the user must type before signing.
	Plan opplan.OperationPlan
	// ConfirmLocalDataLoss reports that the user must also accept local data loss before signing.
	ConfirmLocalDataLoss bool
	// Branch is the branch to push to if the destination is [Git].
	Branch string
	// AtApplied reports that the operation was drafted for the applied commit.
	AtApplied bool

	// forgotten are the operations that a commit of this one deletes.
	forgotten   []*schema.TalosOperation
	copyToInbox bool
	destination Destination
	workspace   *Workspace
	store       objectstore.Store
	scrubber    *scrub.Scrubber
}

// Blocked returns an error if the plan has blockers.
func (p *Proposal) Blocked() error {
	if len(p.Plan.Blockers) == 0 {
		return nil
	}
	count := plural.Of(len(p.Plan.Blockers), "problem", "problems")
	return failure.Refuse(fmt.Errorf("%s is blocked by %s", p.Draft.Operation.Metadata.Name, count), "resolve the problems listed under \"Blocked\"")
}

// preparer holds the intermediate results of one call to Prepare.
type preparer struct {
	Sources
	request Request
	target  *runop.Target
	store   objectstore.Store   // nil without a state backend
	state   *clusterstate.State // nil if the cluster has no state
	inbox   *statefile.Inbox    // nil without a state backend
	listErr error               // from the listing of inbox
	queued  []status.QueuedOperation

	// disks is what the machine's disks add to the plan of a reclaim or a removal.
	disks opplan.OperationPlan

	wipes wipeFacts

	// For restores only.
	known      *opplan.RestoreKnown
	passphrase backup.Passphrase
}

// Prepare drafts and plans an operation. It does not change the repository, the state or the
// cluster. A blocked operation is not an error; see [Proposal.Blocked].
func Prepare(ctx context.Context, sources Sources, request Request) (*Proposal, error) {
	w := sources.Workspace
	if request.Destination == Checkout && w.checkout == nil {
		return nil, failure.New(errors.New("--no-push requires a checkout, but --repo is a URL"), "set --repo to a checkout, or use --print")
	}
	if request.Destination == Inbox && sources.State == nil {
		return nil, errors.New("cannot use the inbox without a state backend")
	}
	target, atApplied, err := findTarget(ctx, sources, request.Request)
	if err != nil {
		return nil, w.ExplainMissing(requestError(err))
	}
	ctx = nodeproxy.Select(ctx, target.Cluster.Name())
	if request.At.IsZero() {
		request.At = sources.Clock.Now()
	}
	p := &preparer{Sources: sources, request: request, target: target}
	if err := p.loadState(ctx); err != nil {
		return nil, err
	}
	if err := p.readQueue(ctx); err != nil {
		return nil, err
	}
	p.findQueued()
	if target.Machine != nil || request.Kind == schema.OperationEtcdRestore {
		target.Cluster.RenderedEndpoint = p.renderedEndpoint()
	}
	proposal := &Proposal{
		Branch:      cmp.Or(request.Branch, w.Watched),
		AtApplied:   atApplied,
		copyToInbox: p.adoptsIntoNewState(),
		destination: request.Destination, workspace: w, store: p.store, scrubber: p.Scrubber,
	}
	p.request.Life = cmp.Or(request.Life, p.defaultLife())
	p.request.Confirm = request.Type().Confirmation(target.Cluster.Name(), request.Target)
	if request.Kind == schema.OperationEtcdRestore {
		if err := p.prepareRestore(ctx); err != nil {
			return nil, err
		}
		p.prepareRestoreWipes(ctx)
		needed := p.wipes.needsAcceptance(target.Cluster.Object.Spec.ControlPlanesSchedulable())
		if request.ProposeLocalDataLoss && request.Restore.LocalDataLoss == "" && needed {
			p.request.Restore.LocalDataLoss, proposal.ConfirmLocalDataLoss = "accepted", true
		}
	}
	if request.Kind == schema.OperationCARotation {
		if err := p.prepareRotation(); err != nil {
			return nil, err
		}
	}
	switch request.Action {
	case schema.ActionReclaim:
		if err := p.prepareReclaim(ctx); err != nil {
			return nil, err
		}
	case schema.ActionRemove:
		if !request.Gone {
			p.prepareRemoval(p.prepareNodeWipe(ctx))
		}
	case schema.ActionEtcdRejoin:
		p.prepareNodeWipe(ctx)
	}
	now := p.request.At
	proposal.Draft, err = runop.Write(target, p.request.Request, runop.Options{Now: now, Folder: w.operationsDir(), State: p.state, StateID: p.ownStateID(), Taken: p.taken()})
	if err != nil {
		return nil, requestError(err)
	}
	if proposal.Plan, err = p.plan(proposal.Draft, now); err != nil {
		return nil, err
	}
	if proposal.forgotten, err = p.forgotten(proposal.Draft); err != nil {
		return nil, err
	}
	if n := len(proposal.forgotten); n > 0 {
		deletion := "its commit deletes " + plural.Count(n, "operation") + " that expired more than 30 days ago"
		proposal.Plan.Warnings = append(proposal.Plan.Warnings, deletion)
	}
	proposal.Plan.Warnings = append(proposal.Plan.Warnings, p.budgetWarnings(ctx, proposal.Plan.Drains)...)
	return proposal, nil
}

// renderedEndpoint returns the cluster endpoint in the rendered configs, or "" without the secrets.
func (p *preparer) renderedEndpoint() string {
	if len(p.IdentityFiles) == 0 {
		return ""
	}
	bundle, identities, err := p.openSecrets()
	if err != nil {
		return ""
	}
	return compare.New(p.Workspace.Fleet, p.target.Cluster.Object, bundle, identities, "").Endpoint()
}

// plan returns the plan for a draft, redacted because it quotes machines.
func (p *preparer) plan(draft *runop.Draft, now time.Time) (opplan.OperationPlan, error) {
	engine, err := p.Rules()
	if err != nil {
		return opplan.OperationPlan{}, err
	}
	plan := runop.Plan(engine, p.Workspace.Fleet, p.state, draft, p.known, now)
	plan.Render(remedy.Renderer{Cluster: draft.Target.Cluster.Name(), Runner: p.Runner})
	plan.Lost = append(plan.Lost, p.disks.Lost...)
	plan.Warnings, plan.Blockers = append(plan.Warnings, p.disks.Warnings...), append(plan.Blockers, p.disks.Blockers...)
	if restore := draft.Operation.Spec.EtcdRestore; restore != nil {
		p.wipes.describeRestore(&plan, restore.LocalDataLoss != "")
	} else {
		p.wipes.describeNode(&plan, p.request.Action == schema.ActionEtcdRejoin)
	}
	if p.store != nil {
		plan.Blockers = append(plan.Blockers, runop.StateBlockers(draft, p.state, setup.StoreHost(p.store))...)
	}
	p.refuseRepetition(&plan, draft, now)
	if why := ignoredDelivery(p.state, p.request.Destination); why != "" {
		plan.Blockers = append(plan.Blockers, why)
	}
	for _, lines := range [][]string{plan.Destroys, plan.Steps, plan.Outline, plan.Details, plan.Restores, plan.Lost, plan.Warnings, plan.Blockers} {
		for n := range lines {
			lines[n] = p.Scrubber.Text(lines[n])
		}
	}
	return plan, nil
}

func (p *preparer) warnf(format string, args ...any) {
	if p.Warn != nil {
		p.Warn(p.Scrubber.Text(fmt.Sprintf(format, args...)))
	}
}

// requestError keeps the hint of an error from package runop.
func requestError(err error) error {
	if usage, ok := errors.AsType[*runop.UsageError](err); ok {
		return failure.New(err, usage.Hint)
	}
	return failure.New(err, "")
}

// loadState reads the cluster's state and lists its inbox, if there is a backend.
func (p *preparer) loadState(ctx context.Context) (err error) {
	if p.State == nil {
		return nil
	}
	if p.store, err = p.State(ctx); err != nil {
		return err
	}
	cluster := p.target.Cluster
	var listing sync.WaitGroup
	defer listing.Wait()
	listing.Go(func() { p.inbox, p.listErr = ListInbox(ctx, p.store, cluster.Name()) })
	sealer, err := access.FleetSealer(p.Workspace.Fleet, cluster.Object, p.IdentityFiles)
	if err != nil {
		p.warnf("cannot check the integrity of the state of %s: %s", cluster.Name(), err)
	}
	p.state, err = access.LoadState(ctx, p.store, cluster.Name(), sealer)
	switch {
	case errors.Is(err, objectstore.ErrNotFound):
		p.warnf("cluster %s has no state yet", cluster.Name())
	case err != nil:
		return failure.New(p.Scrubber.Error(err), "make the state readable, and run the command again; no operation can start until then")
	case p.Observe != nil && p.request.Type().Target != schema.TargetOperation && p.request.Kind != schema.OperationEtcdBackup:
		if observed, _, err := p.Observe(ctx, p.state); err != nil {
			p.warnf("cannot observe the machines, so the plan uses the result of the last run: %s", err)
		} else {
			p.state.Machines = observed.Machines
		}
	}
	return nil
}

// taken returns a test for operation names that are used in Git, the state or the destination.
func (p *preparer) taken() func(string) bool {
	used := map[string]bool{}
	for _, op := range p.Workspace.Fleet.Operations {
		used[op.Metadata.Name] = true
	}
	for _, op := range p.queued {
		if op.Branch != "" {
			used[op.Metadata.Name] = true
		}
	}
	if p.state != nil {
		for _, op := range p.state.Operations {
			used[op.Name] = true
		}
	}
	if p.request.Destination == Inbox {
		for _, file := range p.inbox.Files {
			used[file.Name] = true
		}
	}
	return func(name string) bool {
		if used[name] {
			return true
		}
		file := p.Workspace.operationsDir() + "/" + name + ".yaml"
		if _, err := p.Workspace.revision.Tree.Open(file); err == nil || !errors.Is(err, os.ErrNotExist) {
			return true
		}
		if p.request.Destination != Checkout && p.request.Destination != Local {
			return false
		}
		_, err := os.Lstat(filepath.Join(p.Workspace.checkout.Dir, filepath.FromSlash(file)))
		return err == nil
	}
}
