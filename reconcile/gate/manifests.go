package gate

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/internal/manifests"
	"ichor.maesh.dev/talos"
)

func sendSyncManifests(ctx context.Context, d delivery) error {
	err := syncManifests(ctx, d)
	if errors.Is(err, errMissing) { // Upgrades and restores must still finish with such a client.
		*d.Output, err = "nothing was synced, because this agent's clients cannot apply manifests", nil
	}
	return err
}

func syncManifests(ctx context.Context, d delivery) error {
	var agreed kube.Manifests
	for n, target := range d.Action.Reads {
		all, err := d.gate.readManifests(ctx, target)
		if err != nil {
			return err
		}
		selected := manifests.Select(all, d.Cluster.Spec.Rollout.ManifestPolicy())
		if len(selected.Selected) == 0 {
			return fmt.Errorf("%s has not rendered its manifests yet", target.Name)
		}
		if n > 0 && !reflect.DeepEqual(agreed.Selected, selected.Selected) {
			return fmt.Errorf("%s and %s have different manifests, so one of their configs differs from Git", d.Action.Reads[0].Name, target.Name)
		}
		agreed = selected
	}
	if age, held := d.gate.Lease.Age(); !held || age >= FreshLease {
		return fmt.Errorf("%w: the lease expired during the reads", ErrRefused)
	}
	agreed.CheckOnly = d.Action.Facts["checkOnly"] != ""
	report, err := d.api.SyncManifests(ctx, agreed)
	if d.Cluster.Spec.Network.DisablesKubeProxy() {
		report.Leftovers = slices.DeleteFunc(report.Leftovers, manifests.KeptForKubeProxy)
	}
	*d.Output = d.gate.Scrubber.Text(manifests.Describe(report))
	return err
}

func (g *Gate) readManifests(ctx context.Context, target talos.Target) ([]talos.Manifest, error) {
	ctx, cancel := context.WithTimeout(ctx, g.Timing.Observe)
	defer cancel()
	reader, err := g.dial(ctx, target, core.Action{})
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	return reader.Manifests(ctx)
}
