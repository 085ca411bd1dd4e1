package reconcile

import (
	"context"

	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/ops"
)

// checkLoss repeats the command's check of local data, just before the restore starts. The operation
// may be handwritten, or volumes may have appeared since it was signed.
func (rd *restoreDriver) checkLoss(ctx context.Context, desired core.Cluster, r *restoration, apiResponds bool) error {
	if ops.AcceptsLoss(r.order) {
		return nil
	}
	current := storage.Unread("the Kubernetes API does not respond")
	if api, problem := rd.kube.client(ctx, desired); apiResponds && problem == "" {
		ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
		defer cancel()
		current = live.Inventory(ctx, api)
	}
	return ops.CheckLoss(r.order, r.ready.Before.Storage, current)
}
