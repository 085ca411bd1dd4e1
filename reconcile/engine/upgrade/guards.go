package upgrade

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/problem/diag"
	"ichor.maesh.dev/problem/remedy"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// etcd37Needs is the oldest etcd that can share a cluster with etcd 3.7.
const etcd37Needs = "v3.6.11"

// objection returns why a machine must not get its target installation, however long it waits.
func objection(d *steps.Decision, m *schema.TalosMachine, seen core.Seen) core.Verdict {
	name, from, target := m.Metadata.Name, seen.TalosVersion, seen.Config.Installer
	distance := minor(target.Version) - minor(from)
	loss := LossObjection(d.In, m, seen)
	switch kubernetes := unsupportedKubernetes(target.Version, seen.Config.Images); {
	case !talosrelease.AtLeast(from, talosrelease.Oldest) || !talosrelease.AtLeast(target.Version, talosrelease.Oldest):
		return core.Verdictf("UpgradeRefused", "%s runs Talos %s, and Ichor changes only versions from %s on", name, from, talosrelease.Oldest).
			With(remedy.Do("upgrade it with talosctl"))
	case distance > 1 || distance < -1:
		return core.Verdictf("VersionGap", "%s runs Talos %s and Git declares %s", name, from, target.Version).
			With(remedy.Edit("set %s to a v1.%d release first", versionField(d, m, from), minor(from)+cmp.Compare(distance, 0)))
	case entersUntested(seen) && steps.ActiveBackup(d.In.Cluster) == nil:
		return core.Verdictf("UpgradeRefused", "this Ichor was not tested with Talos %s, so it takes a snapshot before it upgrades %s", target.Version, name).
			With(remedy.Edit("add a TalosEtcdBackup, or resume one"))
	case kubernetes != "":
		return core.Verdictf("VersionGap", "%s runs Kubernetes %s, which Talos %s does not support", name, kubernetes, target.Version).
			With(remedy.Edit("first move to a Kubernetes version that both Talos versions support"))
	case distance < 0 && !talosrelease.AtLeast(target.Version, talosrelease.OldestRelease(seen.Active)):
		return core.Verdictf("UpgradeRefused", "the config of %s has documents that need Talos %s", name, talosrelease.OldestRelease(seen.Active)).
			With(remedy.Do("remove them first"))
	case !loss.None():
		return loss
	case core.IsControlPlane(m):
		if why := EtcdObjection(d.In, name, etcdOf(seen, from), etcdOf(seen, target.Version)); why != diag.None {
			return core.Verdict{Reason: "UpgradeRefused", Message: why}
		}
	}
	return cmp.Or(flagObjection(d, m, seen), talosSnapshotObjection(d, m, seen))
}

// configMayResolve reports whether an objection is to a config that the rollout is about to replace.
func configMayResolve(d *steps.Decision, m *schema.TalosMachine, seen core.Seen, v core.Verdict) bool {
	if v == flagObjection(d, m, seen) {
		return true
	}
	if v != LossObjection(d.In, m, seen) || timingOf(d, m.Metadata.Name) != beforeUpgrade {
		return false
	}
	return len(DeclaredInstall(d.In, m, seen).Losses()) == 0
}

// entersUntested reports whether a machine moves from a supported Talos version to an untested one.
func entersUntested(seen core.Seen) bool {
	return talosrelease.IsUntested(seen.Config.Installer.Version) && !talosrelease.IsUntested(seen.TalosVersion)
}

// versionField names the machine's own version if other machines run another minor version, which
// a change to the cluster's would affect too.
func versionField(d *steps.Decision, m *schema.TalosMachine, running string) string {
	for _, memory := range d.Next.Machines {
		if !memory.Removed && memory.TalosVersion != "" && minor(memory.TalosVersion) != minor(running) {
			return "spec.talosVersion of TalosMachine " + m.Metadata.Name
		}
	}
	return "talosVersion"
}

// etcdOf returns the etcd release that a control plane runs with a Talos version, or "" if that is unknown.
func etcdOf(seen core.Seen, version string) string {
	release := cmp.Or(semver.MajorMinor(imagename.EtcdReleaseOf(seen.Config.Images.Etcd)), talosrelease.Etcd(version))
	if release == "" && minor(version) == minor(seen.TalosVersion) {
		return semver.MajorMinor(seen.Etcd.Version)
	}
	return release
}

// EtcdObjection returns why a member must not move between two etcd releases, or diag.None.
// An empty release is unknown.
func EtcdObjection(in *core.Input, name, from, to string) diag.Message {
	switch storage := storageVersion(in); {
	case from == to, to == "":
		return diag.None
	case from != "" && minor(to) > minor(from)+1:
		return diag.Newf("etcd on %s cannot skip a release between %s and %s", name, from, to)
	case (from == "" || minor(to) < minor(from)) && storage == "":
		return diag.Newf("no member reports the storage version, so etcd %s may be unable to read the data of %s", to, name)
	case minor(to) < minor(storage):
		return diag.Newf("etcd %s cannot read storage version %s; reinstall the old version and recover the snapshot from before the upgrade", to, storage)
	case to != "v3.7":
		return diag.None
	}
	for _, member := range core.ControlPlaneNames(in) {
		seen, _ := in.Observed(member)
		if version := seen.Etcd.Version; version != "" && semver.Compare(version, etcd37Needs) < 0 {
			return diag.Newf("etcd 3.7 needs every member at %s or later, and %s runs %s", etcd37Needs, member, version).
				With(remedy.Edit("upgrade to the latest Talos 1.13 first"))
		}
	}
	seen, _ := in.Observed(name)
	if flag := experimentalFlag(seen); flag != "" {
		return diag.Newf("etcd 3.7 does not accept --%s", flag).
			With(remedy.Edit("remove it from cluster.etcd.extraArgs of %s first", name))
	}
	return diag.None
}

// storageVersion returns the newest storage version that a member reports, or "".
func storageVersion(in *core.Input) (newest string) {
	for _, name := range core.ControlPlaneNames(in) {
		seen, _ := in.Observed(name)
		if version := semver.MajorMinor(seen.Etcd.StorageVersion); minor(version) > minor(newest) {
			newest = version
		}
	}
	return newest
}

func experimentalFlag(seen core.Seen) string {
	if seen.Active == nil {
		return ""
	}
	return xslices.First(slices.Sorted(maps.Keys(talosrelease.EtcdMember(seen.Active).ExtraArgs())), func(flag string) bool {
		return strings.HasPrefix(flag, "experimental-")
	})
}

// IsPointOfNoReturn reports whether m is the last member to move to a newer etcd release. etcd then
// raises its storage version, which the older release cannot read.
func IsPointOfNoReturn(in *core.Input, m *schema.TalosMachine) bool {
	seen, _ := in.Observed(m.Metadata.Name)
	to := minor(etcdOf(seen, seen.Config.Installer.Version))
	if !core.IsControlPlane(m) || to <= minor(etcdOf(seen, seen.TalosVersion)) {
		return false
	}
	return !slices.ContainsFunc(core.ControlPlaneNames(in), func(name string) bool {
		other, _ := in.Observed(name)
		return name != m.Metadata.Name && other.Etcd.MemberID != 0 && minor(etcdOf(other, other.TalosVersion)) < to
	})
}

// isLastToUnknownEtcd reports whether m is the last member to move to a Talos version whose etcd is
// unknown. That may be a point of no return.
func isLastToUnknownEtcd(in *core.Input, m *schema.TalosMachine) bool {
	seen, _ := in.Observed(m.Metadata.Name)
	if !core.IsControlPlane(m) || !entersUntested(seen) || etcdOf(seen, seen.Config.Installer.Version) != "" {
		return false
	}
	return !slices.ContainsFunc(core.ControlPlaneNames(in), func(name string) bool {
		other, _ := in.Observed(name)
		return name != m.Metadata.Name && other.Etcd.MemberID != 0 && !talosrelease.IsUntested(other.TalosVersion)
	})
}
