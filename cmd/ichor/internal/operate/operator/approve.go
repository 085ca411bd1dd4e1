package operator

import (
	"context"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/operate/submit"
	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/reconcile/setup"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/web/ui"
)

// prepareApproval plans the commit that approves a machine. It always goes to Git.
func (s *Server) prepareApproval(ctx context.Context, p *prepared, choice ui.Choice, at time.Time) error {
	rules, err := s.config.Rules()
	if err != nil {
		return err
	}
	cluster, name := choice.Request.Cluster, choice.Request.Target
	approval, err := submit.PrepareApproval(p.workspace, rules, submit.ApprovalRequest{
		Cluster: cluster, Machine: name, Branch: s.config.Branch, Decision: schema.ApprovalDecision{At: at, By: s.config.Approver},
		Again:      ui.MayApproveAgain(s.source.shown(ctx, cluster), name),
		Identities: func() (*sealed.Identities, error) { return setup.LoadIdentities(s.config.IdentityFiles) },
		Observe: func(address string) talos.Observation {
			return s.config.Observe(nodeproxy.Select(ctx, cluster), address)
		},
	})
	if err != nil {
		return err
	}
	c := approval.Candidate
	p.content = approval.Edit.After
	p.plan = ui.Plan{
		File: approval.Edit.File, Lines: changedLines(approval.Edit.Before, approval.Edit.After), Destination: describeDestination(p.route.Destination, approval.Branch),
		Facts: []ui.Fact{
			{Label: "Fingerprint", Value: c.Fingerprint}, {Label: "UUID", Value: c.Machine.Spec.UUID},
			{Label: "Address", Value: c.Machine.Spec.Endpoint}, {Label: "Role", Value: string(c.Machine.Spec.Role)},
		},
		Checks: []ui.Check{{Name: "fingerprint", Label: "The fingerprint matches the machine's console",
			Help: "Whoever has this fingerprint receives the cluster's secrets."}},
	}
	for _, disk := range c.DescribeDisks() {
		p.plan.Facts = append(p.plan.Facts, ui.Fact{Label: "Disk", Value: disk})
	}
	p.plan.Warnings = c.Warnings()
	installer := "the agent"
	if p.route.NoAgent {
		installer = "the next 'ichor apply'"
	} else if p.route.AgentDown {
		p.notes = append(p.notes, "no agent is running, so the install waits until one starts")
	}
	p.plan.Steps = []string{
		"commit the fingerprint and the approval by " + s.config.Approver + " to " + approval.Edit.File,
		installer + " installs Talos on " + name + " and adds it to " + cluster,
	}
	p.deliver = func(ctx context.Context) (ui.Notice, error) {
		if p.route.Destination == submit.Local {
			return ui.Notice{Title: "Approved " + name, Text: committedApproval(p.route), Link: "View the machine", URL: ui.MachineURL(cluster, name)}, approval.Commit(ctx)
		}
		receipt, err := approval.Push(ctx, s.config.Key)
		if err != nil {
			return ui.Notice{}, err
		}
		return ui.Notice{
			Title: "Approved " + name, Text: s.afterDelivery(ctx, p, approval.Branch, receipt),
			Link: "View the machine", URL: ui.MachineURL(cluster, name),
		}, nil
	}
	// Pushing the same edit again changes nothing.
	p.arrived = func(context.Context, *review) bool { return false }
	return nil
}

func committedApproval(route submit.Route) string {
	if route.NoAgent {
		return "Committed in the checkout. Run 'ichor apply' to install the machine."
	}
	return "Committed in the checkout."
}

// changedLines returns the part of after that differs from before, with some context. A file can
// hold many machines.
func changedLines(before, after []byte) []string {
	const around = 6
	old, changed := lines(before), lines(after)
	prefix, suffix := 0, 0
	for prefix < min(len(old), len(changed)) && old[prefix] == changed[prefix] {
		prefix++
	}
	for prefix+suffix < min(len(old), len(changed)) && old[len(old)-1-suffix] == changed[len(changed)-1-suffix] {
		suffix++
	}
	return changed[max(prefix-around, 0) : len(changed)-max(suffix-around, 0)]
}
