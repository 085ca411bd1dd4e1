package plan

import (
	"context"

	"ichor.maesh.dev/internal/network/nodeproxy"
	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/rule/storage"
	"ichor.maesh.dev/internal/rule/storage/live"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/internal/engine/core"
	"ichor.maesh.dev/reconcile/internal/gate"
)

// StorageInventory reads where a cluster keeps data on its machines. open connects to one of the
// cluster's API servers.
func StorageInventory(ctx context.Context, open func(servers []string) (reconcile.Kubernetes, error), cluster reconcile.Cluster) storage.Inventory {
	client, err := open(core.KubernetesServers(cluster))
	if err != nil {
		return storage.Unread("cannot read the cluster: %s", err)
	}
	nodeproxy.Bind(ctx, client)
	return live.Inventory(ctx, gate.AdaptKubernetes(client))
}

// noteUngatedStorage warns if the plan reboots a machine without waiting for a storage system.
func (c *clusterPlan) noteUngatedStorage(ctx context.Context, api live.API) {
	if len(c.out.Reboots)+c.out.Counts.Upgraded == 0 {
		return
	}
	systems, err := live.FindSystems(ctx, api)
	if err != nil {
		c.note("whether Longhorn or Ceph runs without a gate was not checked: %v", err)
		return
	}
	if notice := systems.Ungated(c.after.cluster.Object); notice != diag.None {
		c.note("%s", notice)
	}
}
