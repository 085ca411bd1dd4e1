package upgrade

import (
	"fmt"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// Versions are the Talos and Kubernetes versions of a first config. Empty means Git's.
type Versions struct{ Talos, Kubernetes string }

// JoinVersions returns the lowest versions that the etcd members run. A machine that joins with
// them has neither a kubelet that is too new nor an etcd that is too old.
func JoinVersions(observed map[string]talos.Observation) (v Versions) {
	lower := func(lowest *string, version string) {
		if semver.IsValid(version) && (*lowest == "" || semver.Compare(version, *lowest) < 0) {
			*lowest = version
		}
	}
	for _, o := range observed {
		if o.Etcd.Data == fact.Yes {
			lower(&v.Talos, o.TalosVersion)
			lower(&v.Kubernetes, imagename.ReleaseOf(render.ImagesOf(o.Active).APIServer))
		}
	}
	return v
}

// OrOwn uses the versions that a machine ran, if it has lost only its config and no etcd member responds.
// Git's versions could be an upgrade without its checks, or too old for the machine's data.
func (v Versions) OrOwn(s *clusterstate.State, m *schema.TalosMachine, o talos.Observation) Versions {
	name := m.Metadata.Name
	if v != (Versions{}) || s == nil || !core.OwnsData(s, name) || !installdisk.HasSystemData(o.Disks) {
		return v
	}
	return Versions{Talos: s.Machines[name].TalosVersion, Kubernetes: s.Machines[name].Kubernetes}
}

// Pin returns the releases that override Git's in the first config of m.
func (v Versions) Pin(cluster *schema.TalosCluster, m *schema.TalosMachine, o talos.Observation) (pin render.Versions) {
	if k := v.Kubernetes; k != cluster.Spec.KubernetesVersion {
		pin = render.Versions{Kubelet: k, APIServer: k, ControllerManager: k, Scheduler: k, Proxy: k}
	}
	order := semver.Compare(v.Talos, cluster.Spec.Target(m.Spec).Version)
	// A worker has no etcd to match, so it keeps its own version, and is never installed with a canary's.
	installsNewer := order > 0 && o.Preinstalled != fact.Yes
	keepsTarget := !core.IsControlPlane(m) && (m.Spec.TalosVersion != "" || installsNewer)
	if order != 0 && !keepsTarget {
		pin.Installer = v.Talos
	}
	return pin
}

// CheckJoin returns why a machine in maintenance mode must not get its first config now.
func CheckJoin(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	name, booted, target := m.Metadata.Name, seen.TalosVersion, seen.Config.Installer.Version
	if d.Next.Upgrade != nil {
		if l := d.Next.Lock; core.IsControlPlane(m) && l != nil && l.Holder == core.LockUpgrade {
			return core.Verdictf("Waiting", "%s joins after %s", name, l.Reason)
		}
		// The member that does not respond may be the one with the oldest API server.
		for _, member := range d.Wanted {
			running := minor(d.Next.Machines[member].Kubernetes)
			if member != name && d.Next.Machines[member].MemberID != "" && running != 0 && running < minor(imagename.ReleaseOf(seen.Config.Targets.Kubelet)) {
				return core.Verdictf("Waiting", "%s joins once %s, which runs an older Kubernetes, responds or is removed", name, member)
			}
		}
	}
	wrong := func(format string, args ...any) core.Verdict {
		return core.Verdictf("WrongVersion", "%s booted Talos %s, %s", name, booted, fmt.Sprintf(format, args...)).
			With(remedy.Do("boot it from a Talos %s image", target))
	}
	etcd := talosrelease.Etcd(booted)
	switch unsupported := unsupportedKubernetes(booted, seen.Config.Targets); {
	case booted == "" || target == "" || minor(booted) == minor(target):
	case TooOldForConfig(seen):
		return wrong("and its config has documents that need %s", seen.Config.NeedsTalos)
	case unsupported != "" && (seen.Preinstalled == fact.Yes || talosrelease.ValidatesKubernetes(booted)):
		return wrong("which does not support Kubernetes %s", unsupported)
	case seen.Preinstalled != fact.Yes: // The declared installer runs.
	case minor(booted) > minor(target) && minor(booted) > minor(d.In.Cluster.Object.Spec.Target(m.Spec).Version):
		return wrong("which is newer than Git declares")
	case minor(booted) < minor(target)-1:
		return wrong("which is more than one minor version behind")
	case core.IsControlPlane(m) && seen.Config.Targets.Etcd == "" && etcd != "" && minor(etcd) < minor(storageVersion(d.In)):
		return wrong("whose etcd cannot read storage version %s", storageVersion(d.In))
	}
	return core.Verdict{}
}

// TooOldForConfig reports whether the desired config has documents that the running Talos lacks.
func TooOldForConfig(seen core.Seen) bool {
	needs := seen.Config.NeedsTalos
	return seen.TalosVersion != "" && needs != talosrelease.Oldest && !talosrelease.AtLeast(seen.TalosVersion, needs)
}

// FirstConfigRemedies are for a refused first config. The booted version validates it.
func FirstConfigRemedies(seen core.Seen) []remedy.Remedy {
	if target := seen.Config.Installer.Version; minor(seen.TalosVersion) != 0 && minor(seen.TalosVersion) < minor(target) {
		return []remedy.Remedy{remedy.Do("boot it from a Talos %s image instead of %s", target, seen.TalosVersion), remedy.Edit("correct the config in Git")}
	}
	return []remedy.Remedy{remedy.Edit("correct it in Git")}
}
