package plan

import (
	"context"
	"slices"
	"strings"

	"ichor.maesh.dev/reconcile/compare"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/validate"
)

// acceptRunning turns errors into warnings if the cluster already runs with them. After the loss of
// its state or history, only the machines can show that, and a newer rule must not stop the recovery.
func (c *clusterPlan) acceptRunning(ctx context.Context) error {
	stopping := c.stopped.Of(c.name)
	if c.options.Look == nil || c.change.Base != nil || len(stopping) == 0 {
		return nil
	}
	if slices.ContainsFunc(stopping, func(f validate.Finding) bool { return !f.Tolerated() }) {
		return nil
	}
	running, changing := c.findRunning(ctx)
	if len(running) == 0 {
		return ctx.Err()
	}
	if slices.ContainsFunc(stopping, mayHarm) && changing > 0 {
		return nil
	}
	// A mistake that only a new or unreachable machine has is not shown to run anywhere.
	fleet := c.change.Proposed
	shown := &schema.Fleet{Tree: fleet.Tree, Clusters: fleet.Clusters, Machines: running}
	unproved, err := validate.NewConfigFindings(shown, fleet, c.name, c.options.Identities)
	if err != nil || slices.ContainsFunc(unproved, mayHarm) {
		return err
	}
	c.warnOnly(validate.Finding.Tolerated, "")
	return ctx.Err()
}

func mayHarm(f validate.Finding) bool { return f.Rule != validate.RuleSecret }

// findRunning returns the approved machines that are seen with a config, and how many of those would get other settings.
func (c *clusterPlan) findRunning(ctx context.Context) (running []*schema.TalosMachine, changing int) {
	proposed, observed, err := c.observeProposed(ctx)
	if err != nil {
		return nil, 0
	}
	for _, m := range proposed.cluster.Machines {
		seen := observed[m.Metadata.Name]
		if !m.Spec.Approved || seen.Active == nil {
			continue
		}
		running = append(running, m)
		if !keepsSettings(proposed.compare, m, seen) {
			changing++
		}
	}
	return running, changing
}

func keepsSettings(comparer *compare.Comparer, m *schema.TalosMachine, seen talos.Observation) bool {
	wanted, err := comparer.Desired(m, seen)
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(meaning.AsWritten(seen.Active, wanted.Config), func(change meaning.Change) bool {
		return !strings.Contains(change.Setting, render.AnnotationState)
	})
}
