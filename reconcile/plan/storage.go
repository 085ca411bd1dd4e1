package plan

import (
	"context"
	"time"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/gate"
)

// StorageInventory reads where a cluster keeps data on its machines. open connects to one of the
// cluster's API servers.
func StorageInventory(ctx context.Context, open func(servers []string) (gate.Kubernetes, error), cluster core.Cluster) storage.Inventory {
	client, err := open(core.KubernetesServers(cluster))
	if err != nil {
		return storage.Unread("cannot read the cluster: %s", err)
	}
	nodeproxy.Bind(ctx, client)
	return live.Inventory(ctx, gate.AdaptKubernetes(client))
}

// storageTimeout is short, because a plan needs no route to the Kubernetes API.
const storageTimeout = 5 * time.Second

// findStorage gives a live plan the gates that the agent would add for the cluster's storage.
func (c *clusterPlan) findStorage(ctx context.Context, in *core.Input) {
	if c.options.Look.Kubernetes == nil || !mayServeAPI(in) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storageTimeout)
	defer cancel()
	api, err := c.kubernetes(ctx, in.Cluster)
	if err != nil {
		c.storage.Problem = err.Error()
		return
	}
	systems, err := live.FindSystems(ctx, api)
	if err != nil {
		c.storage.Problem = err.Error()
		return
	}
	c.storage.Systems = *systems
	in.Gates.Storage = c.storage
}

func (c *clusterPlan) noteUnknownStorage() {
	if len(c.out.Reboots)+c.out.Counts.Upgraded > 0 && c.storage.Unknown(c.after.cluster.Object) {
		c.note("%s", c.clean(c.storage.Result().Message))
	}
}
