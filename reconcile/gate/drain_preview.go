package gate

import (
	"context"
	"errors"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
)

// sendPreviewDrain finds the Node itself, so that the passes between two dry runs need not read the Nodes.
func sendPreviewDrain(ctx context.Context, d delivery) error {
	nodes, err := d.api.Nodes(ctx)
	if err != nil {
		return err
	}
	var view core.KubernetesView
	core.MatchNodes(&view, &core.Input{Cluster: core.Cluster{Object: d.Cluster, Machines: d.Machines}, State: d.Base}, nodes)
	node, known := view.Nodes[d.Action.Machine]
	if doubt := view.Doubts[d.Action.Machine]; !known && doubt != "" {
		return errors.New(doubt)
	}
	if !known {
		return nil // There is nothing to drain.
	}
	refused, err := d.api.PreviewDrain(ctx, node, d.Action.Force)
	if err != nil || refused.Done() {
		return err
	}
	*d.Output = strings.Join(refused.Advice(), "\n")
	return errors.New(refused.Sentence())
}
