package plan

import (
	"context"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/validate"
)

// refusesCommit is false for the rules that the agent applies to each machine instead.
func refusesCommit(f validate.Finding) bool {
	return !slices.Contains([]string{transition.Rule, transition.Issuer, validate.RuleVolumeEncryption, validate.RuleInstallDisk}, f.Rule)
}

// acceptUninstalled turns the errors about installed machines into warnings if a live plan shows that they
// harm no machine. Validation takes every approved machine for an installed one.
func (c *clusterPlan) acceptUninstalled(ctx context.Context) error {
	stopping := c.stopped.Of(c.name)
	if c.options.Look == nil || len(stopping) == 0 || slices.ContainsFunc(stopping, refusesCommit) {
		return nil
	}
	if !c.harmsNoMachine(ctx) {
		return ctx.Err()
	}
	c.warnOnly(func(f validate.Finding) bool { return !refusesCommit(f) }, "no installed machine is affected now: ")
	return nil
}

// warnOnly turns the cluster's accepted errors into warnings that start with prefix.
func (c *clusterPlan) warnOnly(accepted func(validate.Finding) bool, prefix string) {
	findings := slices.Clone(c.report.Findings)
	for n, f := range findings {
		if f.Cluster == c.name && f.Severity == validate.Error && accepted(f) {
			findings[n].Severity = validate.Warning
			findings[n].Message = prefix + f.Message
		}
	}
	c.report.Findings = findings
	c.stopped = forecast.StoppedBy(findings)
}

// observeProposed observes the machines of the proposed fleet, without a state.
func (c *clusterPlan) observeProposed(ctx context.Context) (side, map[string]talos.Observation, error) {
	fleet := c.change.Proposed
	bundle, err := reconcile.OpenBundle(fleet, fleet.Cluster(c.name), c.options.Identities)
	if err != nil {
		return side{}, nil, err
	}
	proposed := c.side(fleet, "", bundle, unknownMark)
	nodes := c.options.Look.Nodes(bundle)
	defer func() { _ = nodes.Close() }()
	return proposed, reconcile.Observe(ctx, nodes, core.Targets(proposed.cluster, &clusterstate.State{}), core.DefaultTiming()), nil
}

// harmsNoMachine reports whether every approved machine is seen to be in maintenance mode, or safe with its new config.
func (c *clusterPlan) harmsNoMachine(ctx context.Context) bool {
	proposed, observed, err := c.observeProposed(ctx)
	if err != nil {
		return false
	}
	in := core.Input{Cluster: proposed.cluster, State: c.storedState(ctx), Seen: map[string]core.Seen{}}
	for _, m := range proposed.cluster.Machines {
		if !m.Spec.Approved {
			continue
		}
		seen := observed[m.Metadata.Name]
		if !strings.EqualFold(seen.UUID, m.Spec.UUID) {
			return false
		}
		if seen.Mode != talos.ModeMaintenance {
			in.Seen[m.Metadata.Name] = core.Seen{Observation: seen, Config: proposed.compare.View(m, seen)}
		}
	}
	proposed.compare.RefuseClusterWideHarm(&in)
	for _, seen := range core.AcceptNetworkChanges(&in) {
		if view := seen.Config; view.Active == "" || view.Problem != "" || view.Unsafe != "" {
			return false
		}
	}
	return true
}

// storedState returns the cluster's state. If that cannot be read, it returns an empty one, which
// does not show that etcd has never had data.
func (c *clusterPlan) storedState(ctx context.Context) *clusterstate.State {
	fleet := c.change.Proposed
	bundle, err := reconcile.OpenBundle(fleet, fleet.Cluster(c.name), c.options.Identities)
	if err != nil || c.options.Look.State == nil {
		return &clusterstate.State{}
	}
	state, err := c.options.Look.State(ctx, c.name, bundle)
	if err != nil || state == nil {
		return &clusterstate.State{}
	}
	return state
}
