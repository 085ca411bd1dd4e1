package submit

import (
	"bytes"
	"context"
	"fmt"

	"ichor.maesh.dev/cmd/ichor/internal/access"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
)

// findTarget returns the request's target. If the sources ask for it and the operation needs no
// later commit, it first switches the workspace to the cluster's applied commit, and reports that.
func findTarget(ctx context.Context, sources Sources, request runop.Request) (target *runop.Target, atApplied bool, err error) {
	w := sources.Workspace
	newest, err := runop.Find(w.Fleet, w.revision.Commit, request)
	if !sources.PreferApplied || sources.State == nil || w.checkout == nil {
		return newest, false, err
	}
	store, storeErr := sources.State(ctx)
	if storeErr != nil {
		return newest, false, err // Reading the state reports it.
	}
	var clusters []string
	if newest != nil {
		clusters = []string{newest.Cluster.Name()}
	} else {
		// A later commit may have broken or deleted the target. If the list fails too, err says that.
		clusters, _ = statefile.Clusters(ctx, store)
	}
	for _, name := range clusters {
		fleet, commit := w.appliedFleet(ctx, store, name)
		if fleet == nil {
			continue
		}
		applied, findErr := runop.Find(fleet, commit, request)
		if findErr != nil || applied.Cluster.Name() != name {
			continue
		}
		if newest != nil && needsNewest(request, declaration{fleet, applied}, declaration{w.Fleet, newest}) {
			break
		}
		w.ReadAt = fmt.Sprintf("the applied commit %.12s", commit)
		if !reconcile.SameDeclaration(fleet, w.Fleet, name) {
			w.ReadAt += ", without the later changes to " + name
		}
		w.Fleet = fleet
		return applied, true, nil
	}
	return newest, false, err
}

// appliedFleet returns the fleet at a cluster's applied commit, with the newest operations. It
// returns nil if there is no such commit. The state's integrity is checked later, with that fleet's secrets.
func (w *Workspace) appliedFleet(ctx context.Context, store statefile.Store, cluster string) (*schema.Fleet, string) {
	state, err := access.LoadState(ctx, store, cluster, nil)
	if err != nil || state.Revision.Applied == "" {
		return nil, ""
	}
	revision, err := w.checkout.Revision(state.Revision.Applied)
	if err != nil {
		return nil, ""
	}
	fleet, _ := schema.Load(revision.Tree, w.roots) // Its problems did not stop this cluster.
	fleet.Operations = w.Fleet.Operations
	return fleet, revision.Commit
}

// declaration is an operation's target at one commit.
type declaration struct {
	fleet *schema.Fleet
	*runop.Target
}

// needsNewest reports whether the purpose of an operation is to bring about what a later commit declares.
func needsNewest(request runop.Request, applied, newest declaration) bool {
	switch request.Kind {
	case schema.OperationAdopt, schema.OperationAdoptCluster, schema.OperationBootstrap:
		return true // They release configs, which must not be outdated.
	case schema.OperationCARotation:
		return !bytes.Equal(applied.nextSecrets(), newest.nextSecrets())
	}
	switch request.Action {
	case schema.ActionUpgrade:
		return applied.installTarget() != newest.installTarget()
	case schema.ActionReboot:
		// With this policy, a signed reboot is how a committed change reaches a machine.
		manual := newest.Cluster.Object.Spec.Rollout.Reboots == schema.RebootsManual
		return manual && !reconcile.SameDeclaration(applied.fleet, newest.fleet, newest.Cluster.Name())
	}
	return false
}

// nextSecrets returns the encrypted bundle of a prepared rotation, or nil.
func (d declaration) nextSecrets() []byte {
	cluster := d.Cluster.Object
	_, data, _ := d.fleet.ReadRef(cluster.Source.File, cluster.Spec.NextSecrets())
	return data
}

func (d declaration) installTarget() schema.InstallTarget {
	return d.Cluster.Object.Spec.Target(d.Machine.Spec)
}
