package render

import (
	"cmp"
	"fmt"

	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

// pin sets the pinned or running versions, and lists those that differ from the desired ones.
//
// An upgrade does not rewrite the installer's tag, so the tag represents the Talos version only if
// the machine has not reported one.
func (r *renderer) pin(d *draft, enabled Images, desiredTalos string) (pending []string) {
	running, reported := r.options.Running, r.options.TalosVersion
	if reported == desiredTalos {
		running.Installer = ""
	} else if reported != "" {
		pending = append(pending, fmt.Sprintf("Talos %s, desired %s", reported, desiredTalos))
	}
	fields := d.imageFields()
	for _, c := range components {
		image := fields[c]
		if image == nil || *image == "" {
			continue
		}
		desired, installer := *image, c == Talos
		if release := *r.options.Pin.field(c); release != "" {
			*image = imagename.WithRelease(desired, release)
		} else if version := *running.field(c); version != "" {
			*image = imagename.WithVersion(desired, version)
		}
		if installer {
			*image = r.pinnedInstaller(desired, *image)
		}
		_, wanted := imagename.Split(desired)
		if _, got := imagename.Split(*image); got != wanted && enabled.Of(c) != "" && (!installer || reported == "") {
			pending = append(pending, fmt.Sprintf("%s %s, desired %s", c, got, cmp.Or(wanted, "an image without a tag")))
		}
	}
	return pending
}

// pinnedInstaller accounts for a default repository that depends on the version.
func (r *renderer) pinnedInstaller(desired, pinned string) string {
	if _, version := imagename.Split(pinned); desired == r.target().Image && imagename.ReleaseOf(pinned) != "" {
		spec := r.machine.Spec
		spec.TalosVersion = imagename.ReleaseOf(pinned)
		pinned = imagename.WithVersion(r.cluster.Spec.Target(spec).Image, version)
	}
	return cmp.Or(r.options.InstallerImage, pinned)
}
