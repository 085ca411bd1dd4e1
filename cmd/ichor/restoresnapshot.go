package main

import (
	"context"
	"fmt"

	"ichor.maesh.dev/backup"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/recovery"
	"ichor.maesh.dev/talos"
)

// snapshotAfter stores a snapshot of the recovered etcd, so that the default snapshot is not one of
// the data that was just replaced. A failure does not fail the recovery.
func (r *recoverer) snapshotAfter(ctx context.Context, ended *recovery.Marker, spool *backup.Spool) {
	why := "--file names no destination"
	if r.marker.destination != nil {
		name, err := r.storeSnapshot(ctx, ended.Machines, spool)
		if err == nil {
			r.say("stored a snapshot of the recovered etcd: " + name)
			return
		}
		why = err.Error()
	}
	next := "run 'ichor backup now' once the agent runs"
	if r.state != nil {
		next = "the agent takes one as soon as it runs"
	}
	r.say(fmt.Sprintf("no snapshot of the recovered etcd was stored (%s); %s", why, next))
}

func (r *recoverer) storeSnapshot(ctx context.Context, machines []recovery.Machine, spool *backup.Spool) (string, error) {
	var members []backup.Node
	for _, m := range machines {
		members = append(members, reconcile.TalosNodes(r.client).Member(talos.Target{Name: m.Name, Endpoint: m.Endpoint, ControlPlane: true}))
	}
	taken, err := backup.Take(ctx, members, spool, r.owner.Passphrase, r.clock)
	if err != nil {
		return "", err
	}
	defer func() { _ = taken.Close() }()
	snapshot := r.marker.destination.Describe(taken, "", "")
	return snapshot.Name, r.marker.destination.Store(ctx, snapshot, taken)
}
