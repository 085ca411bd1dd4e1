package upgrade

import (
	"fmt"
	"slices"

	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/activity"
	"ichor.maesh.dev/reconcile/engine/admit"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/effect"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/render"
)

// Talos creates the objects of its bootstrap manifests and never updates them. A sync overwrites
// manual edits, so it follows an event, not a difference: an upgrade, a changed manifest or a restore.

func requestSync(d *steps.Decision) {
	d.Next.Manifests = &clusterstate.ManifestSync{Requested: d.In.Timestamp()}
}

// SyncManifests advances a pending sync once no upgrade is due. It holds up nothing, so that a fix
// can always roll out.
func SyncManifests(d *steps.Decision) steps.Result {
	if u := d.Results[activity.Upgrade]; !u.None() && !u.Stalled {
		return steps.Result{}
	}
	cluster := d.In.Cluster.Object
	policy, acknowledged := cluster.Spec.Rollout.ManifestPolicy(), cluster.Metadata.Annotations[schema.AnnotationAcknowledged]
	if policy == schema.ManifestsNone || !d.Next.Manifests.Pending() && Unsynced(d) == diag.None {
		d.Next.Manifests = nil
	}
	followsConfig := slices.ContainsFunc(d.Wanted, func(name string) bool { return AwaitsSync(d, name) })
	if !d.Next.Manifests.Pending() && (manifestChanged(d, policy) || followsConfig) {
		requestSync(d)
		// Every upgrade requests a sync, and none was pending.
		d.Next.Manifests.VersionSynced = admit.RendersNewerVersion(d) != ""
	}
	if followsConfig {
		d.Next.Manifests.FollowsConfig = true
	}
	// A change to manifests that the policy does not select is checked for missing objects and leftovers.
	checkOnly := !d.Next.Manifests.Pending()
	if checkOnly && !slices.ContainsFunc(d.Wanted, func(name string) bool { return renderedChanged(d, name, userManifests) }) {
		return steps.Result{}
	}
	if d.Next.KubeProxy != nil {
		return steps.Result{} // The sync would report the DaemonSet as a leftover.
	}
	if len(d.Wanted) == 0 || mixedVersions(d) || d.Next.Upgrade != nil && d.Next.Revision.Refused != nil {
		return steps.Result{}
	}
	request := admit.Request{Step: admit.Manifests, Obstacle: diag.New(manifestsUnsettled(d, checkOnly || policy == schema.ManifestsAll))}
	if checkOnly {
		request.Step = admit.ManifestCheck
	} else if d.Next.Manifests.VersionSynced {
		request.Exceptions = append(request.Exceptions, admit.VersionSynced)
	}
	switch v := admit.Ask(d, request); {
	case v.Reason == admit.VersionReverted: // The machines report this, with DescribeSyncWait.
		return steps.Result{}
	case v.Reason.StopsEveryChange():
		return steps.Resultf("SyncingManifests", "the bootstrap manifests are not synced yet; %s", v.Message)
	case !v.Admitted():
		return steps.Resultf("SyncingManifests", "waiting to sync the bootstrap manifests: %s", v.Message)
	}
	result := syncJob(d, policy, checkOnly)
	if result.Failure != "" {
		return steps.Resultf("ManifestSyncFailed", "cannot sync the bootstrap manifests: %s; Ichor retries, unless you set spec.rollout.manifests to none", result.Failure)
	}
	if result.Done {
		d.Next.Manifests = nil
		if result.Output != "" {
			d.Next.Manifests = &clusterstate.ManifestSync{Unsynced: diag.New(result.Output), Acknowledged: acknowledged}
		}
		for _, name := range d.Wanted {
			if markHandled(d, name, userManifests); !checkOnly {
				markHandled(d, name, builtinManifests)
				memory := d.Next.Machines[name]
				memory.Deferred = slices.DeleteFunc(slices.Clone(memory.Deferred), func(r clusterstate.DeferredChange) bool {
					return effect.Synced(policy, d.In.Seen[name].Active, r.Field)
				})
			}
		}
	}
	// After a success, the next decision updates the machines' conditions and reports Ready.
	d.Plan.Busy = true
	return steps.Resultf("SyncingManifests", "syncing the bootstrap manifests and waiting for their workloads")
}

// DescribeSyncWait returns what a changed manifest waits for.
func DescribeSyncWait(d *steps.Decision) diag.Message {
	m := d.Next.Manifests
	if name := admit.RendersNewerVersion(d); name != "" && m.Pending() && !m.VersionSynced {
		return diag.Newf("a changed manifest is synced once %s runs the version in Git, because the sync would also bring its newer version", name).
			With(remedy.Edit("raise the version in Git"))
	}
	return diag.New("a changed manifest is synced once all control planes have the same manifests and versions")
}

func syncJob(d *steps.Decision, policy string, checkOnly bool) core.JobResult {
	if !checkOnly {
		return d.In.Job(clusterJob(d, core.ActSyncManifests, d.Wanted, fmt.Sprint(policy, d.Next.Manifests.Requested.UnixMilli())))
	}
	job := clusterJob(d, core.ActSyncManifests, d.Wanted, "check")
	job.Facts = map[string]string{"checkOnly": "yes"}
	result := d.In.Job(job)
	if result.Failure != "" { // Nothing depends on the check, and the agent may have no route to the API.
		return core.JobResult{Done: true, Output: "the objects of the changed manifests were not checked: " + result.Failure}
	}
	return result
}

// manifestChanged reports whether the policy selects a field that is recorded as not in effect. That
// covers a widened policy, a change that was applied without a record, and unreadable manifests.
func manifestChanged(d *steps.Decision, policy string) bool {
	return slices.ContainsFunc(d.Wanted, func(name string) bool {
		seen, _ := d.In.Observed(name)
		memory := d.Next.Machines[name]
		return seen.Config.Active == memory.ConfigDigest && slices.ContainsFunc(memory.Deferred, func(r clusterstate.DeferredChange) bool {
			return r.Sync && effect.Synced(policy, seen.Active, r.Field) && effect.Hash(seen.Active, r.Field) != r.InEffect
		})
	})
}

// mixedVersions reports whether the control planes render their manifests for different versions.
// With a canary or after a revert, that can last indefinitely.
func mixedVersions(d *steps.Decision) bool {
	versions := map[[2]string]bool{}
	for _, name := range d.Wanted {
		if seen, _ := d.In.Observed(name); seen.Config.Active != "" && seen.TalosVersion != "" {
			if compareComponent(seen, render.Proxy) == behind && d.Next.Upgrade != nil && d.Next.Upgrade.Kubernetes {
				return true
			}
			versions[[2]string{seen.TalosVersion, imagename.ReleaseOf(seen.Config.Images.Proxy)}] = true
		}
	}
	return len(versions) > 1
}

// manifestsUnsettled returns why the control planes may still render different manifests, or "".
func manifestsUnsettled(d *steps.Decision, withUser bool) string {
	rendered := map[talos.ManifestDigests]bool{}
	for _, name := range d.Wanted {
		seen, _ := d.In.Observed(name)
		if !withUser {
			seen.Manifests.User = ""
		}
		rendered[seen.Manifests] = true
	}
	for _, name := range d.Wanted {
		switch seen, _ := d.In.Observed(name); {
		case seen.Config.Active == "":
			return "cannot read the config of " + name
		case seen.Config.Active != seen.Config.Wanted && (seen.Config.Synced != "" || len(rendered) > 1):
			return name + " does not have the manifests in Git yet"
		}
	}
	return ""
}

// Unsynced lists the objects that the last sync left alone, until they are acknowledged.
func Unsynced(d *steps.Decision) diag.Message {
	if m := d.Next.Manifests; m != nil && m.Acknowledged == d.In.Cluster.Object.Metadata.Annotations[schema.AnnotationAcknowledged] {
		return m.Unsynced
	}
	return diag.None
}
