package upgrade

import (
	"bytes"
	"strings"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// sandbox is the image that each pod starts with.
const sandbox render.Component = "pause"

// pullForInstall pulls what a machine needs from its drain until it is back. It returns the zero
// Result and the installer's name, by digest if Talos reports one. The registry is asked for the
// installer again for each occasion, because a repaired image may have the same tag.
func pullForInstall(d *steps.Decision, m *schema.TalosMachine, occasion string) (installer string, r steps.Result) {
	name := m.Metadata.Name
	seen, _ := d.In.Observed(name)
	refresh := action(d, core.ActRefreshImage, name, render.Talos, seen.Config.Installer.Image)
	refresh.Digest = occasion
	installer, r = awaitPull(d, refresh)
	images, exact := bootImages(m, seen)
	for _, c := range images {
		_, one := pull(d, c, 0)
		// A registry need not have an image that is only a guess.
		firstFailure := Failed(one) && exact && !Failed(r)
		firstWait := !Failed(one) && r.None()
		if firstFailure || firstWait {
			r = one
		}
	}
	return installer, r
}

// bootImages returns the default images that change with the machine's Talos version. exact is
// false if this version of Ichor does not know the target's.
func bootImages(m *schema.TalosMachine, seen core.Seen) (images []change, exact bool) {
	from, _ := talosrelease.DefaultImages(seen.TalosVersion)
	to, exact := talosrelease.DefaultImages(seen.Config.Installer.Version)
	if core.IsControlPlane(m) && seen.Config.Images.Etcd == "" && to.Etcd != from.Etcd {
		images = append(images, change{m.Metadata.Name, render.Etcd, to.Etcd})
	}
	if to.Sandbox != from.Sandbox && !maySetSandbox(seen) {
		images = append(images, change{m.Metadata.Name, sandbox, to.Sandbox})
	}
	return images, exact
}

// maySetSandbox reports whether the config may select another sandbox image in a containerd snippet.
func maySetSandbox(seen core.Seen) bool {
	if seen.Active == nil {
		return false
	}
	text, err := seen.Active.Bytes()
	return err != nil || bytes.Contains(text, []byte("sandbox"))
}

// withDigest appends the digest of a pulled name, if it has one, to a text.
func withDigest(text, pulled string) string {
	if _, digest, found := strings.Cut(pulled, "@"); found {
		return text + " (" + digest + ")"
	}
	return text
}
