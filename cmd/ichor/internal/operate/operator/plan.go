package operator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/worktree"
	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/operation"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/web/ui"
)

// prepared is a planned action. It is valid while its workspace is open.
type prepared struct {
	workspace *submit.Workspace
	route     submit.Route
	plan      ui.Plan
	content   []byte
	// notes are about the planning, and may differ between two plans that are the same.
	notes []string
	// deliver signs and submits content.
	deliver func(context.Context) (ui.Notice, error)
	// arrived reports whether a review's delivery succeeded although it returned an error. If so, it
	// sets the review's notice.
	arrived func(context.Context, *review) bool
}

// prepare plans an action as of a time, from the current repository and state.
func (s *Server) prepare(ctx context.Context, choice ui.Choice, at time.Time) (*prepared, error) {
	options, destination := s.config.Workspace, s.config.Destination
	if choice.IsApproval() {
		destination = submit.Git
	}
	route, err := s.route(ctx, choice.Request, destination)
	if err != nil {
		return nil, err
	}
	options.Push, options.Local = route.Destination == submit.Git, route.Local
	workspace, err := submit.OpenWorkspace(ctx, options)
	if err != nil {
		return nil, err
	}
	p := &prepared{workspace: workspace, route: route, notes: workspace.Warnings}
	if choice.IsApproval() {
		err = s.prepareApproval(ctx, p, choice, at)
	} else {
		err = s.prepareOperation(ctx, p, choice, at)
	}
	if err != nil {
		workspace.Close()
		return nil, err
	}
	return p, nil
}

func (s *Server) prepareOperation(ctx context.Context, p *prepared, choice ui.Choice, at time.Time) error {
	allowed, err := s.config.AllowedSigners()
	if err != nil {
		return err
	}
	sources := submit.Sources{
		Workspace: p.workspace, IdentityFiles: s.config.IdentityFiles, Rules: s.config.Rules,
		Scrubber: s.config.Scrubber, Clock: s.config.Clock, Restore: s.config.Restore, OpenKubernetes: reconcile.OpenKubernetes(s.config.Clock.Now),
		State: func(context.Context) (objectstore.Store, error) { return s.config.Store, nil },
		Warn:  func(message string) { p.notes = append(p.notes, message) },
	}
	if p.route.NoAgent && !p.route.Running {
		sources.Observe = s.config.Foreground.Observe
	}
	runs := s.runsItself(p.route, choice.Request.Kind)
	sources.PreferApplied = runs
	sources.Runner = p.route.Runner()
	proposal, err := submit.Prepare(ctx, sources, submit.Request{Request: choice.Request, Destination: p.route.Destination, Branch: s.config.Branch, ProposeLocalDataLoss: true, At: at})
	if err != nil {
		return err
	}
	if allowed == nil {
		p.notes = append(p.notes, "only the agent will check that your key may sign this; start 'ichor ui' with --allowed-signers to check it first")
	}
	draft := proposal.Draft
	p.content = draft.Data
	p.plan = ui.Plan{
		OperationPlan: proposal.Plan, File: draft.Path, Lines: lines(draft.Data), Checks: checksOf(proposal),
		Destination: describeDestination(p.route.Destination, proposal.Branch),
	}
	p.plan.Confirm = choice.Confirmation()
	if proposal.AtApplied {
		p.notes = append(p.notes, "it runs against "+p.workspace.ReadAt)
	}
	if p.route.AgentDown {
		p.notes = append(p.notes, "no agent is running, so the operation waits until one starts")
	}
	if runs {
		p.notes = append(p.notes, "there is no agent, so 'ichor ui' runs the operation itself; keep it open until the end")
		if err := s.config.Foreground.Check(ctx, proposal); err != nil {
			p.plan.Blockers = append(p.plan.Blockers, s.config.Scrubber.Text(withHint(err)))
		}
	}
	p.deliver = func(ctx context.Context) (ui.Notice, error) {
		signature, err := proposal.Sign(s.config.Key, allowed, s.config.Clock.Now())
		if _, refused := errors.AsType[*submit.RefusedError](err); refused {
			err = failure.Refuse(err, "ask for this permission, or start 'ichor ui' with another --key")
		}
		if err != nil {
			return ui.Notice{}, err
		}
		receipt, err := submit.Submit(ctx, proposal, signature)
		if err != nil {
			return ui.Notice{}, err
		}
		outcome := s.afterDelivery(ctx, p, proposal.Branch, receipt)
		if runs {
			s.start(proposal, receipt)
		}
		return s.announce(ctx, choice, draft.Operation, p.content, outcome), nil
	}
	p.arrived = func(ctx context.Context, r *review) bool {
		op, refusal := operation.Read(r.plan.File, r.content)
		if refusal != nil || !s.delivered(ctx, p, op.Spec.ClusterRef.Name, r.plan.File, r.content) {
			return false
		}
		r.notice = new(s.announce(ctx, choice, op, r.content, "An earlier attempt had already delivered it."))
		return true
	}
	return nil
}

func checksOf(p *submit.Proposal) (checks []ui.Check) {
	if p.ConfirmLocalDataLoss {
		checks = append(checks, ui.Check{Name: "local-data-loss", Label: "Erase local pod data on the control planes",
			Help: "Local volumes, storage replicas, hostPath and emptyDir data on the wiped control planes cannot be recovered."})
	}
	if p.Draft.Override {
		checks = append(checks, ui.Check{Name: "override", Label: "Sign as an override",
			Help: "This needs the " + p.Plan.Namespace + " permission, which allows destroying data and skipping safeguards."})
	}
	return checks
}

// delivered reports whether the inbox, or the branch that is pushed to or watched, has an operation with this content.
func (s *Server) delivered(ctx context.Context, p *prepared, cluster, file string, content []byte) bool {
	w := p.workspace
	if p.route.Destination == submit.Inbox {
		files, _, _ := statefile.ReadInbox(ctx, s.config.Store, cluster, operation.OldestRunnable(s.config.Clock.Now()))
		return slices.ContainsFunc(files, func(f statefile.InboxFile) bool { return bytes.Equal(f.Data, content) })
	}
	if s.config.Branch != "" && w.BranchHas(ctx, s.config.Branch, file, content) {
		return true
	}
	return slices.ContainsFunc(w.Fleet.Operations, func(op *schema.TalosOperation) bool { return bytes.Equal(op.Raw, content) })
}

// afterDelivery fast-forwards the checkout, so that the user's next push succeeds, and describes
// what happened.
func (s *Server) afterDelivery(ctx context.Context, p *prepared, branch string, receipt submit.Receipt) string {
	w := p.workspace
	switch {
	case p.route.Destination == submit.Local:
		return "Committed in the checkout."
	case receipt.NotifyErr != nil:
		return fmt.Sprintf("Submitted without a commit. The agent may take an hour to find it: %s.", receipt.NotifyErr)
	case p.route.Destination == submit.Inbox:
		return "Submitted without a commit."
	}
	text := fmt.Sprintf("Pushed %.12s to %s.", receipt.Commit, branch)
	if receipt.Commit == "" {
		text = "It was already on " + branch + "."
	}
	switch {
	case branch != w.Watched:
		text += " Merge that branch into " + w.Watched + " for the agent to see it."
	case w.Dir() != "" && receipt.Commit != "" && !(worktree.Tree{Dir: w.Dir()}).FastForward(ctx, branch, receipt.Commit):
		text += " Run 'git pull --rebase --autostash' before your next push."
	}
	return text
}

// announce returns the notice of a delivered operation.
func (s *Server) announce(ctx context.Context, choice ui.Choice, op *schema.TalosOperation, content []byte, outcome string) ui.Notice {
	cluster := op.Spec.ClusterRef.Name
	return ui.Notice{
		Title: "Submitted: " + choice.Title(s.source.shown(ctx, cluster)), Text: outcome,
		Link: "View the operation", URL: ui.OperationURL(cluster, op.Metadata.Name, operation.Digest(content)),
	}
}

func lines(data []byte) []string { return strings.Split(strings.TrimSuffix(string(data), "\n"), "\n") }
