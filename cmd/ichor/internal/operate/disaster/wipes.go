package disaster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"ichor.maesh.dev/cmd/ichor/internal/checkout/snapshots"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
)

// inventoryTimeout bounds the reading of the cluster's volumes.
const inventoryTimeout = 20 * time.Second

// loss returns what the restore and the wipe of the named machines would destroy. ready may be nil.
func (r *Recovery) loss(ctx context.Context, machines []recovery.Machine, names []string, ready *snapshots.Prepared) storage.Loss {
	restored := storage.Unread("the Kubernetes API does not respond")
	if ready != nil {
		restored = ready.Before.Storage
	}
	if len(names) == 0 {
		return storage.Loss{}.WithRollback(restored, storage.Inventory{})
	}
	seen := recovery.LookAt(ctx, r.nodes, machines, nil)
	return storage.RestoreLoss(restored, r.inventory(ctx, machines, seen), r.wipes(seen, names))
}

// wipes describes the machines that are wiped, and those whose data is lost already.
func (r *Recovery) wipes(seen map[string]recovery.Seen, names []string) (wipes []storage.Wipe) {
	all := slices.Concat(r.Without, names, slices.Collect(maps.Keys(seen)))
	slices.Sort(all)
	for _, name := range slices.Compact(all) {
		o := seen[name].Observation
		wipe := live.EtcdWipe(name, o)
		if m := r.declared[name]; m != nil {
			wipe.Hostname = cmp.Or(wipe.Hostname, m.Spec.Hostname)
		}
		wipe.Hostname = cmp.Or(wipe.Hostname, name)
		empty := o.Mode == talos.ModeMaintenance || o.Etcd.Data == fact.No
		switch {
		case slices.Contains(r.Without, name), empty && wipe.Extent != storage.EtcdOnly:
			wipe.Extent = storage.Gone
		case empty, !slices.Contains(names, name):
			continue
		}
		wipes = append(wipes, wipe)
	}
	return wipes
}

// inventory reads the cluster. The result is unknown unless an API server still works.
func (r *Recovery) inventory(ctx context.Context, machines []recovery.Machine, seen map[string]recovery.Seen) storage.Inventory {
	serves := func(m recovery.Machine) bool { return seen[m.Name].Observation.APIServer.Ready == fact.Yes }
	if !slices.ContainsFunc(machines, serves) {
		return storage.Inventory{}
	}
	client, _ := r.kubernetes(ctx, machines)
	api, usable := client.(live.API)
	if !usable {
		return storage.Inventory{}
	}
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	return live.Inventory(ctx, api)
}
