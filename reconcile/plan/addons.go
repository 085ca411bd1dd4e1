package plan

import (
	"context"
	"fmt"
	"slices"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/forecast"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/schema/initialmanifest"
)

func (c *clusterPlan) hasStep(kind core.ActionKind) bool {
	return slices.ContainsFunc(c.out.Steps, func(s Step) bool { return s.Action == string(kind) })
}

// initialManifestsSentence describes the step that creates the objects.
func (c *clusterPlan) initialManifestsSentence() string {
	cluster := c.after.cluster.Object
	files := xslices.Map(cluster.Spec.InitialManifests, func(ref schema.ManifestRef) string { return c.clean(ref.File) })
	set := initialmanifest.Load(c.change.Proposed, cluster, c.options.Identities)
	count := plural.Count(len(set.Objects), "object")
	if len(set.Closed) > 0 {
		count += " and the encrypted ones"
	}
	return fmt.Sprintf("the initial manifests are created once, as soon as the Kubernetes API answers: %s from %s", count, list(files))
}

// noteInitialManifests explains a change to them that has no effect, and a cluster without a CNI.
func (c *clusterPlan) noteInitialManifests(f forecast.Forecast) {
	after := c.after.cluster.Object
	switch {
	case c.out.Etcd.Bootstrap != "" && after.Spec.Network.CNI == "none" && len(after.Spec.InitialManifests) == 0:
		c.note("spec.network.cni is none and there are no spec.initialManifests, so Nodes are not Ready until a CNI is installed; "+
			"to have Ichor create it, run 'ichor manifests add cni --cluster %s' before the bootstrap", c.name)
	case !c.hasBase || c.hasStep(core.ActCreateManifests) || f.End.Next.Bootstrap == nil:
	case !slices.Equal(manifestFiles(c.change.Base, c.before.cluster.Object), manifestFiles(c.change.Proposed, after)):
		c.note("the initial manifests changed, which matters only until they have been created, and for the next rebuild; " +
			"change the objects of a running cluster with Helm, Flux, Argo CD or kubectl")
	}
}

func manifestFiles(fleet *schema.Fleet, cluster *schema.TalosCluster) (contents []string) {
	for _, ref := range cluster.Spec.InitialManifests {
		_, data, _ := fleet.ReadRef(cluster.Source.File, schema.FileRef(ref))
		contents = append(contents, string(data))
	}
	return contents
}

// noteKubeProxy states the condition that the forecast assumes and, in a live plan, checks it.
func (c *clusterPlan) noteKubeProxy(ctx context.Context) {
	if !c.hasStep(core.ActDeleteKubeProxy) {
		return
	}
	c.note("the control planes get this change only once Cilium replaces kube-proxy on every Node")
	if c.options.Look == nil || c.options.Look.Kubernetes == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	api, err := c.kubernetes(ctx, c.after.cluster)
	var view core.KubeProxyView
	if err == nil {
		view.KubeProxy, err = api.KubeProxy(ctx)
	}
	if err != nil {
		c.note("cannot tell whether kube-proxy is still needed: %s", c.clean(err.Error()))
	} else if view.Needed != "" {
		c.note("kube-proxy is still needed: %s", c.clean(view.Needed))
	}
}
