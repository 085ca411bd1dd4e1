package gate

import (
	"context"

	"ichor.maesh.dev/reconcile/internal/kubecheck"
)

func sendCheckKubernetes(ctx context.Context, d delivery) error {
	return kubecheck.Run(ctx, d.api.RESTConfig(), d.Action.Facts["from"], d.Action.Facts["to"])
}
