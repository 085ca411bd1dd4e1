package submit

import (
	"context"
	"time"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/schema"
)

// budgetTimeout is short, because a signer needs no route to the cluster.
const budgetTimeout = 5 * time.Second

// budgetWarnings names the disruption budgets that can never allow the drain of a machine, which may be "".
func (p *preparer) budgetWarnings(ctx context.Context, machine string) []string {
	if machine == "" || p.OpenKubernetes == nil || len(p.IdentityFiles) == 0 {
		return nil
	}
	if p.state == nil || p.state.Bootstrap == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, budgetTimeout)
	defer cancel()
	budgets, err := plan.BlockingBudgets(ctx, p.kubernetes, p.target.Cluster, p.state, machine)
	if err != nil {
		p.warnf("the disruption budgets were not checked: %s", err)
		return nil
	}
	remedy := "add a replica, relax the budget, or use --skip-drain"
	if p.request.Action == schema.ActionRemove {
		remedy = "add a replica, or relax the budget"
	}
	var warnings []string
	for _, budget := range budgets {
		warnings = append(warnings, p.Scrubber.Text(budget+"; "+remedy))
	}
	return warnings
}

func (p *preparer) kubernetes(servers []string) (reconcile.Kubernetes, error) {
	bundle, _, err := p.openSecrets()
	if err != nil {
		return nil, err
	}
	return p.OpenKubernetes(bundle, servers)
}
