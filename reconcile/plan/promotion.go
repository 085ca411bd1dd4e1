package plan

import (
	"context"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/internal/text/duration"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/upgrade"
	"ichor.maesh.dev/reconcile/report/status"
	"ichor.maesh.dev/reconcile/revisions"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/bundles"
)

// upstream returns the cluster named in spec.rollout.after, or nil.
func (c *clusterPlan) upstream() *schema.TalosCluster {
	if after := c.after.cluster.Object.Spec.Rollout.After; after != nil {
		return c.change.Proposed.Cluster(after.Cluster)
	}
	return nil
}

// upstreamProblem returns why the state of that cluster holds back every version, or "".
func (c *clusterPlan) upstreamProblem(ctx context.Context) string {
	upstream := c.upstream()
	if upstream == nil || c.options.Look.State == nil {
		return ""
	}
	bundle, err := bundles.Open(c.change.Proposed, upstream, c.options.Identities)
	if err != nil {
		return "cannot read its state: " + err.Error()
	}
	switch state, err := c.options.Look.State(ctx, upstream.Metadata.Name, bundle); {
	case err != nil:
		return "cannot read its state: " + err.Error()
	case state != nil:
		return status.CommitFailure(state)
	}
	return ""
}

// inRolloutOrder moves each cluster behind the one that it follows, and otherwise keeps the order.
func inRolloutOrder(names []string, fleet *schema.Fleet) (ordered []string) {
	visited := map[string]bool{}
	var visit func(name string)
	visit = func(name string) {
		if visited[name] || !slices.Contains(names, name) {
			return
		}
		visited[name] = true
		if c := fleet.Cluster(name); c != nil && c.Spec.Rollout.After != nil {
			visit(c.Spec.Rollout.After.Cluster)
		}
		ordered = append(ordered, name)
	}
	for _, name := range names {
		visit(name)
	}
	return ordered
}

// sharedFiles returns the files whose change must succeed in the other cluster first.
func (c *clusterPlan) sharedFiles(in core.Input) []string {
	var waiting []string
	if wait := in.State.SharedWait; wait != nil {
		waiting = wait.Files
	}
	if !c.hasBase {
		return waiting
	}
	changes := revisions.SharedChanges(c.change.Base, c.change.Proposed, c.name, waiting)
	files := slices.AppendSeq(slices.Clone(waiting), maps.Keys(changes))
	slices.Sort(files)
	return slices.Compact(files)
}

// promotionNotes adds what spec.rollout.after holds back.
func (c *clusterPlan) promotionNotes(in core.Input) {
	after := in.Cluster.Object.Spec.Rollout.After
	if after == nil {
		return
	}
	if files := c.sharedFiles(in); len(files) > 0 {
		c.note("%s goes first: no change but a revert starts here until the change to %s has succeeded there", after.Cluster, c.clean(plural.List(files, 3)))
	}
	raises := slices.ContainsFunc(in.Cluster.Machines, func(m *schema.TalosMachine) bool { return upgrade.RaisesVersion(in.Seen[m.Metadata.Name]) })
	if raises {
		c.note("each new Talos or Kubernetes version waits until %s has run it for %s", after.Cluster, duration.Format(time.Duration(after.Soak)))
	}
	if raises && c.upstreamBlocks != "" {
		c.note("no version is taken from %s now: %s", after.Cluster, c.clean(c.upstreamBlocks))
	}
	// An offline plan assumes that the base is applied, although its upgrade may still be waiting.
	if raises || c.options.Look == nil {
		for _, wait := range upgrade.UndeclaredVersions(c.upstream(), in.Cluster.Object) {
			c.note("%s", wait)
		}
	}
}
