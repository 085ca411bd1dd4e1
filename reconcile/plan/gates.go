package plan

import (
	"context"
	"fmt"

	"ichor.maesh.dev/reconcile/healthgate"
)

// Gate is a health gate of a cluster.
type Gate struct {
	Name string `json:"name"`
	// State is open, closed or error in a live plan, and unknown otherwise.
	State   string `json:"state"`
	Message string `json:"message"`
}

// gates names the cluster's health gates. A live plan also evaluates them.
func (c *clusterPlan) gates(ctx context.Context) error {
	request := c.storage.Request(c.after.cluster.Object)
	spec := request.Spec
	gates := healthgate.Of(spec)
	if len(gates) == 0 {
		return nil
	}
	if len(c.out.Reboots)+c.out.Counts.Upgraded > 0 {
		c.note("each machine first waits for the health gates (%s); this plan assumes that they pass", healthgate.Names(spec))
	}
	if len(c.out.Reboots) > 0 && healthgate.Evicts(spec, false) {
		c.note("Longhorn moves its replicas off each machine before it reboots")
	}
	results, err := c.evaluateGates(ctx, request)
	for _, g := range gates {
		result, evaluated := results[g.Name]
		gate := Gate{Name: g.Name, Message: c.clean(result.Message)}
		switch {
		case !evaluated:
			gate.State = "unknown"
		case result.Open:
			gate.State = "open"
			c.note("gate %s is open", g.Name)
		case result.Error:
			gate.State = "error"
			c.note("gate %s cannot be evaluated: %s", g.Name, gate.Message)
		default:
			gate.State = "closed"
			c.note("gate %s is closed: %s", g.Name, gate.Message)
		}
		c.out.Gates = append(c.out.Gates, gate)
	}
	return err
}

func (c *clusterPlan) evaluateGates(ctx context.Context, request healthgate.Request) (map[string]healthgate.Result, error) {
	look := c.options.Look
	if look == nil || look.Kubernetes == nil {
		return nil, nil
	}
	api, err := c.kubernetes(ctx, c.after.cluster)
	if err != nil {
		return nil, fmt.Errorf("evaluating the health gates of %s: %w", c.name, err)
	}
	return healthgate.Observe(ctx, api, request).Results, nil
}
