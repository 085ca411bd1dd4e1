package submit

import (
	"context"
	"time"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile/gate"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
)

// budgetTimeout is short, because a signer needs no route to the cluster.
const budgetTimeout = 5 * time.Second

// budgetWarnings names the pods that would block the drain of a machine, which may be "".
func (p *preparer) budgetWarnings(ctx context.Context, machine string) []string {
	if machine == "" || p.OpenKubernetes == nil || len(p.IdentityFiles) == 0 {
		return nil
	}
	if p.state == nil || p.state.Bootstrap == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, budgetTimeout)
	defer cancel()
	refused, err := plan.BlockingBudgets(ctx, p.kubernetes, p.target.Cluster, p.state, machine)
	if err != nil {
		p.warnf("the disruption budgets were not checked: %s", err)
	}
	warnings := xslices.Map(refused, p.Scrubber.Text)
	if len(warnings) > 0 && p.request.Action != schema.ActionRemove {
		warnings = append(warnings, "to proceed without a drain, use --skip-drain")
	}
	return warnings
}

func (p *preparer) kubernetes(servers []string) (gate.Kubernetes, error) {
	bundle, _, err := p.openSecrets()
	if err != nil {
		return nil, err
	}
	return p.OpenKubernetes(bundle, servers)
}
