package effect

import (
	"cmp"
	"maps"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/talos/machineconfig/addressing"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// changesEtcd reports whether a control plane gets other settings for etcd, in either form of the config.
func changesEtcd(active, desired config.Provider) bool {
	settings := field{controlPlane: true, read: etcd}
	return !maps.Equal(settings.items(active), settings.items(desired))
}

// RestartsEtcd reports whether Talos restarts etcd when the desired config becomes active without a reboot.
func RestartsEtcd(active, desired config.Provider, talosVersion string) bool {
	if !talosrelease.AtLeast(talosVersion, talosrelease.LiveEtcd) || active.EtcdMemberConfig() == nil {
		return false
	}
	// The machine's default image may differ from the machinery's, which changesEtcd assumes.
	changesImage := render.ImagesOf(active).Etcd != render.ImagesOf(desired).Etcd
	movesListener := addressing.Of(active).MovesEtcdListener(addressing.Of(desired))
	return changesEtcd(active, desired) || changesImage || movesListener || !slices.Equal(trustedEtcdCAs(active), trustedEtcdCAs(desired))
}

// delaysEtcd also stages the move to another etcd release. That can raise the version of the data, so
// the old release might not start when a try expires.
func delaysEtcd(active, desired config.Provider, talosVersion string) bool {
	release := func(c config.Provider) string {
		return cmp.Or(semver.MajorMinor(imagename.EtcdReleaseOf(render.ImagesOf(c).Etcd)), talosrelease.Etcd(talosVersion))
	}
	live := talosrelease.AtLeast(talosVersion, talosrelease.LiveEtcd) && release(active) == release(desired)
	return !live && changesEtcd(active, desired)
}

// trustedEtcdCAs does not depend on which of the CAs issues certificates.
func trustedEtcdCAs(c config.Provider) []string {
	return slices.Sorted(slices.Values(secretbundle.CAsOf(c, secretbundle.AuthorityEtcd)))
}
