package trial

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/kube/workload"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/regression"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/statefile/clusterstate"
)

// conditionPodsFailing marks the control planes while pods fail during a manifest sync. Such a sync
// does not end, so the comparison that follows it cannot report them. The condition holds no change.
const conditionPodsFailing = "ManifestPodsFailing"

// reportSyncHealth updates conditionPodsFailing. The last result stays while it cannot be checked.
func reportSyncHealth(d *steps.Decision) {
	cause, known := failureDuringSync(d)
	if !known {
		return
	}
	for name, memory := range d.Next.Machines {
		if cause != "" && slices.Contains(core.ControlPlaneNames(d.In), name) {
			core.RaiseCondition(d.In, memory, conditionPodsFailing, diag.New(cause))
		} else {
			memory.Conditions.Drop(conditionPodsFailing)
		}
	}
}

// failureDuringSync describes a workload of the manifests that worked before the sync and now fails.
func failureDuringSync(d *steps.Decision) (cause string, known bool) {
	t := d.Next.Trial
	if t == nil || t.Sync == clusterstate.SyncNone || !d.Next.Manifests.Pending() {
		return "", true
	}
	// Most syncs end sooner, and need no extra reads.
	if !Checks(d) || Age(d, t.Since) < d.In.Timing.Patience {
		return "", false
	}
	owners := d.In.Workloads.View.Owners
	query := workload.Query{Cluster: true}
	for _, b := range t.Baseline {
		if ref := regression.RefOf(b); owners[ref].FromManifests && b.Failing == 0 {
			query.Owners = append(query.Owners, ref)
		}
	}
	if ask(d, query) != read {
		return "", false
	}
	now := sceneOf(d, t).Now
	for _, ref := range query.Owners {
		for _, pod := range owners[ref].Unready {
			if pod.Ready || pod.Leaving || pod.Created.Before(t.Taken) {
				continue
			}
			if now.Sub(pod.Created) >= d.In.Timing.Patience {
				return fmt.Sprintf("%s %s fails with the new manifests: %s", ref.Kind, ref.Name, pod.Cause), true
			}
		}
	}
	return "", true
}
