package gate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
)

// sendProbeCAs polls, because a server needs a moment to load its new certificates.
func sendProbeCAs(ctx context.Context, d delivery) error {
	var last error
	for {
		shown, err := AdaptNodes(d.gate.Nodes).ProbeCAs(ctx, d.Target, d.Action.Port)
		switch {
		case errors.Is(err, errMissing):
			return err
		case err == nil && shown >= d.Action.Stage:
			return nil
		case err == nil:
			lacks := [...]string{"refuses certificates from the new CA", "serves a certificate from the old CA", "accepts certificates from the old CA"}
			last = fmt.Errorf("%s still %s", d.Action.Machine, lacks[shown])
		case last == nil || ctx.Err() == nil:
			last = err
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(time.Second):
		}
	}
}

func sendRestartPods(ctx context.Context, d delivery) error {
	older, err := d.api.RestartSystemPods(ctx, d.Action.Digest)
	if len(older) > 0 {
		*d.Output = d.gate.Scrubber.Text(kube.DescribeOlderPods(older))
	}
	return err
}

func sendPruneClientCAs(ctx context.Context, d delivery) error {
	return d.api.PruneClientCAs(ctx, d.Action.Digest, d.Action.Facts[core.FactDroppedCA])
}
