package validate

import (
	"fmt"
	"slices"
	"strings"

	"ichor.maesh.dev/internal/text/plural"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/talos/machineconfig/meaning"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/machineconfig/transition"
	"ichor.maesh.dev/talos/render"
)

const ruleUpgradeOrder = "upgrade-order"

// upgradeOrder finds a config change that does not arrive with the image that the same commit declares.
// The agent decides that order in reconcile/engine/upgrade.
func upgradeOrder(old, proposed *schema.TalosCluster, from, to *render.Settings) []transition.Danger {
	if from.Images.Installer == to.Images.Installer {
		return nil
	}
	contents := from.TalosVersion == to.TalosVersion || !isStock(from.Images.Installer) && imagename.WithRelease(from.Images.Installer, to.TalosVersion) != to.Images.Installer ||
		isStock(from.Images.Installer) != isStock(to.Images.Installer)
	raisesKubernetes := minorVersion(imagename.ReleaseOf(to.Images.Kubelet)) > minorVersion(imagename.ReleaseOf(from.Images.Kubelet))
	awaitsKubernetes := raisesKubernetes && slices.ContainsFunc(from.Meaning.Changes(to.Meaning), meaning.Change.ConfiguresKubernetes)
	var cause, later string
	switch {
	case !talosrelease.AtLeast(from.TalosVersion, to.NeedsTalos):
		cause, later = fmt.Sprintf("Talos %s cannot store the new config", from.TalosVersion), "the settings that need Talos "+to.NeedsTalos
	case to.APIPort != 0 && from.Images.Etcd != to.Images.Etcd:
		cause, later = "the config changes etcd's image", "that image"
	case to.APIPort != 0 && !old.Spec.Network.DisablesKubeProxy() && proposed.Spec.Network.DisablesKubeProxy():
		cause, later = "the config removes kube-proxy", "that removal"
	case awaitsKubernetes && !contents:
		cause, later = "the config may need the new Kubernetes", "kubernetesVersion"
	case awaitsKubernetes:
		return []transition.Danger{{Name: ruleUpgradeOrder, Message: "the new config boots with the new image, before Kubernetes is upgraded; " +
			"if one of its Kubernetes settings needs the new version, move that setting to a later commit"}}
	default:
		return nil
	}
	order := fmt.Sprintf("%s, so the new image first boots with the old config", cause)
	split := fmt.Sprintf("move %s to a second commit, and merge that once the upgrade has finished", later)
	refused := from.RefusedFrom(to.TalosVersion)
	switch {
	case len(refused) > 0 && len(to.Reserved) == 0: // Otherwise the flags have their own finding.
		return []transition.Danger{{Name: ruleUpgradeOrder, Irreversible: true,
			Message: fmt.Sprintf("%s, in which Talos %s refuses %s; %s", order, to.TalosVersion, plural.List(refused, 3), split)}}
	case later == "kubernetesVersion":
		return nil // That is the order which such a commit usually needs.
	}
	return []transition.Danger{{Name: ruleUpgradeOrder, Message: fmt.Sprintf("%s; if the image needs any of the changes, %s", order, split)}}
}

// isStock reports whether an installer adds nothing to Talos. Its repository depends on the version.
func isStock(image string) bool {
	return strings.HasPrefix(image, schema.LegacyInstaller+":") || strings.Contains(image, "/"+schema.EmptySchematic+":")
}
