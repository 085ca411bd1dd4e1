package plan

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/reconcile/internal/manifests"
	"ichor.maesh.dev/talos"
)

// manifestReader is the optional part of Nodes that a preview of the manifest sync needs.
type manifestReader interface {
	Manifests(ctx context.Context, target talos.Target) ([]talos.Manifest, error)
}

const previewTimeout = time.Minute

// manifestSync adds the sync to a plan that leads to one and, in a live plan, what it would undo.
func (c *clusterPlan) manifestSync(ctx context.Context, in core.Input, f forecast.Forecast) {
	policy, changed := in.Cluster.Object.Spec.Rollout.ManifestPolicy(), false
	closedPort := 0
	for _, m := range in.Cluster.Machines {
		name := m.Metadata.Name
		seen := in.Seen[name]
		if seen.Active == nil || seen.Config.Diff == "" || f.Seen[name].Config.Active != seen.Config.Wanted {
			continue
		}
		if desired, err := c.after.compare.Desired(m, seen.Observation); err == nil {
			changed = changed || effect.ExpectsSync(policy, seen.Active, desired.Config, seen.TalosVersion)
			if port := effect.KubePrismPort(seen.Active); port != effect.KubePrismPort(desired.Config) {
				closedPort = max(closedPort, port)
			}
		}
	}
	if closedPort != 0 {
		c.noteKubePrism(closedPort, changed)
	}
	if !changed && !f.SyncsManifests {
		return
	}
	c.out.Steps = append(c.out.Steps, Step{Action: string(core.ActSyncManifests),
		Sentence: fmt.Sprintf("the bootstrap manifests (%s) are synced; this overwrites manual edits and deletes nothing", policy)})
	if c.options.Look == nil {
		return
	}
	report, err := c.previewManifests(ctx, in, policy)
	if err != nil {
		c.note("cannot tell which manual edits the manifest sync would undo: %s", c.clean(err.Error()))
	}
	for _, edit := range report.Edits {
		c.note("the manifest sync undoes a manual edit: %s", c.clean(edit))
	}
	if text := manifests.Describe(report); text != "" {
		c.note("%s", c.clean(text))
	}
}

func (c *clusterPlan) noteKubePrism(port int, synced bool) {
	until := "until you update them, because no manifest sync follows"
	if synced {
		until = "until the manifest sync restarts them"
	}
	c.note("KubePrism stops listening on port %d, so kube-proxy and Flannel lose the API %s; update other clients of that port, such as Cilium, yourself", port, until)
}

// previewManifests uses the current manifests, since only an upgraded node can render the next.
func (c *clusterPlan) previewManifests(ctx context.Context, in core.Input, policy string) (none kube.ManifestReport, _ error) {
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	reader, ok := c.nodes.(manifestReader)
	if !ok || c.options.Look.Kubernetes == nil {
		return none, errors.ErrUnsupported
	}
	api, err := c.kubernetes(ctx, in.Cluster)
	if err != nil {
		return none, err
	}
	for _, target := range core.Targets(in.Cluster, in.State) {
		if target.ControlPlane && in.Seen[target.Name].Config.Active != "" {
			all, err := reader.Manifests(ctx, target)
			if err != nil {
				return none, err
			}
			return api.PreviewManifests(ctx, manifests.Select(all, policy))
		}
	}
	return none, errors.New("no control plane responds")
}
