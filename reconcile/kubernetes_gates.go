package reconcile

import (
	"context"
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/healthgate"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// observeGates evaluates the cluster's health gates and reads what the next state needs of its storage.
func (kc *kubeClient) observeGates(ctx context.Context, in *core.Input, next *clusterstate.State) *healthgate.View {
	request := in.Gates.Storage.Request(in.Cluster.Object)
	request.OSDs = slices.ContainsFunc(next.Operations, func(op *clusterstate.OperationState) bool {
		return (op.Action == schema.ActionRemove || op.Kind == string(schema.OperationShutdown)) && !op.Phase.Over()
	})
	request.AllOSDs = slices.ContainsFunc(next.Operations, func(op *clusterstate.OperationState) bool {
		return op.Action == schema.ActionReclaim && op.Phase == clusterstate.OperationRunning
	})
	for _, e := range next.Evictions {
		request.LonghornNamespaces = append(request.LonghornNamespaces, e.Namespace)
	}
	api, _ := kc.client(ctx, in.Cluster) // Without a client, every gate reports an error.
	ctx, cancel := context.WithTimeout(ctx, kubernetesLook)
	defer cancel()
	return healthgate.Observe(ctx, api, request)
}
