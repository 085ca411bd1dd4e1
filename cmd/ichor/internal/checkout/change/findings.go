package change

import (
	"context"
	"maps"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/validate"
	"ichor.maesh.dev/validate/reuse"
)

// PlanFindings validates a change as the agent would, with what the states show.
func PlanFindings(ctx context.Context, engine *validate.Engine, c *Change, bases map[string]plan.RefusedBase, options plan.Options) ([]validate.Finding, error) {
	states := readStates(ctx, options, c.Proposal.Fleet)
	var running []validate.Option
	removals := map[string]bool{}
	for name, state := range states {
		maps.Copy(removals, revisions.RemovalOutcomes(state))
		running = append(running, validate.WithRunning(name, revisions.RunningVersions(state)))
	}
	findings, err := judgeAsAgent(engine, c, bases, options, append(running, validate.WithRemovalOutcomes(removals)))
	if err != nil {
		return nil, err
	}
	stopped := forecast.StoppedBy(findings)
	for name, state := range states {
		if len(stopped.Of(name)) == 0 {
			findings = append(findings, reuse.MembersOf(state).Check(name, c.Old, c.Proposal.Fleet)...)
		}
	}
	validate.Sort(findings)
	return findings, nil
}

// judgeAsAgent validates each cluster with a refused base against the commit that it stays on.
func judgeAsAgent(engine *validate.Engine, c *Change, refused map[string]plan.RefusedBase, asked plan.Options,
	options []validate.Option) ([]validate.Finding, error) {
	findings, err := judge(engine, c, asked, options)
	if err != nil {
		return nil, err
	}
	for name, base := range refused {
		if base.Applied == nil {
			continue
		}
		own, err := judge(engine, c.From(base), asked, options)
		if err != nil {
			return nil, err
		}
		ofCluster := func(f validate.Finding) bool { return f.Cluster == name }
		findings = append(slices.DeleteFunc(findings, ofCluster), xslices.Filter(own, ofCluster)...)
	}
	validate.Sort(findings)
	return findings, nil
}

// judge gives every finding about a change, as validate does. It renders only the cluster that the plan is
// for or, offline, those whose configs can differ.
func judge(engine *validate.Engine, c *Change, asked plan.Options, options []validate.Option) ([]validate.Finding, error) {
	old, proposal := c.Old, c.Proposal
	findings := append(validate.FromProblems(proposal.Problems), proposal.Findings...)
	findings = append(findings, c.CheckRules(engine, options)...)
	rendered := proposal.Only(asked.Cluster)
	if asked.Look == nil && asked.Cluster == "" {
		rendered = validate.ChangedPart(old, rendered)
	}
	configs, err := validate.RenderChange(old, rendered, asked.Identities, c.History)
	if err != nil {
		return nil, err
	}
	findings = append(findings, configs.Findings...)
	engine.TolerateReverts(findings, proposal.Fleet, asked.Identities, c.History)
	validate.Sort(findings)
	return findings, nil
}

// readStates returns the states that --state has, by cluster. The plan itself reports a bundle or
// state that cannot be read.
func readStates(ctx context.Context, options plan.Options, fleet *schema.Fleet) map[string]*clusterstate.State {
	if options.Look == nil || options.Look.State == nil {
		return nil
	}
	states := map[string]*clusterstate.State{}
	for _, cluster := range fleet.Clusters {
		bundle, err := reconcile.OpenBundle(fleet, cluster, options.Identities)
		if err != nil {
			continue
		}
		state, err := options.Look.State(ctx, cluster.Metadata.Name, bundle)
		if err == nil && state != nil {
			states[cluster.Metadata.Name] = state
		}
	}
	return states
}
