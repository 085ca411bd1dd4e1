package upgrade

import (
	"slices"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

// Which settings reach a manifest depends on the Talos release, so the agent compares what a
// control plane renders before and after each config change. The earlier digests are stored as
// deferred changes with these names.
const (
	builtinManifests = "manifests.builtin"
	userManifests    = "manifests.user"
)

// IsRendered reports whether a record belongs to TrackManifests rather than to a config field.
func IsRendered(r clusterstate.DeferredChange) bool {
	return r.Field == builtinManifests || r.Field == userManifests
}

func renderedDigest(seen core.Seen, group string) string {
	if group == builtinManifests {
		return seen.Manifests.Builtin
	}
	return seen.Manifests.User
}

// TrackManifests records a machine's manifests while a config change is pending, and forgets them
// if the change has left them as they were. It must run before the change is sent.
func TrackManifests(d *steps.Decision, name string) {
	memory := d.Next.Machines[name]
	seen, _ := d.In.Observed(name)
	pending, off := seen.Config.Active != seen.Config.Wanted, d.In.Cluster.Object.Spec.Rollout.ManifestPolicy() == schema.ManifestsNone
	for _, group := range []string{builtinManifests, userManifests} {
		digest := renderedDigest(seen, group)
		n := slices.IndexFunc(memory.Deferred, func(r clusterstate.DeferredChange) bool { return r.Field == group })
		if n < 0 {
			tracked := memory.Managed && !off
			if tracked && pending && digest != "" {
				memory.Deferred = append(slices.Clip(memory.Deferred), clusterstate.DeferredChange{Field: group, InEffect: digest})
			}
			continue
		}
		unchanged := !pending && digest == memory.Deferred[n].InEffect
		settled := unchanged && confirmed(d, name) && core.Unhealthy(d.In, d.Next, name) == ""
		if off || settled {
			memory.Deferred = slices.Delete(slices.Clone(memory.Deferred), n, n+1)
		}
	}
}

func confirmed(d *steps.Decision, name string) bool {
	seen, _ := d.In.Observed(name)
	return seen.Config.Active == d.Next.Machines[name].ConfigDigest
}

// renderedChanged reports whether a confirmed config has changed a group of a machine's manifests.
func renderedChanged(d *steps.Decision, name, group string) bool {
	seen, _ := d.In.Observed(name)
	digest := renderedDigest(seen, group)
	changed := slices.ContainsFunc(d.Next.Machines[name].Deferred, func(r clusterstate.DeferredChange) bool {
		return r.Field == group && digest != "" && digest != r.InEffect
	})
	// After a boot, Talos downloads the user's manifests again.
	return changed && confirmed(d, name) && (group == builtinManifests || core.Unhealthy(d.In, d.Next, name) == "")
}

// AwaitsSync reports whether a machine renders changed manifests that the policy selects.
func AwaitsSync(d *steps.Decision, name string) bool {
	return renderedChanged(d, name, builtinManifests) ||
		d.In.Cluster.Object.Spec.Rollout.ManifestPolicy() == schema.ManifestsAll && renderedChanged(d, name, userManifests)
}

// markHandled makes the current digest the one to compare with. It keeps the record, because the
// same decision may send the next config.
func markHandled(d *steps.Decision, name, group string) {
	memory := d.Next.Machines[name]
	seen, _ := d.In.Observed(name)
	if n := slices.IndexFunc(memory.Deferred, func(r clusterstate.DeferredChange) bool { return r.Field == group }); n >= 0 && renderedDigest(seen, group) != "" {
		memory.Deferred = slices.Clone(memory.Deferred)
		memory.Deferred[n].InEffect = renderedDigest(seen, group)
	}
}
