package setupcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/cmd/ichor/internal/command/cli"
	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/internal/helper/failure"
	"ichor.maesh.dev/internal/helper/xslices"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
)

// DefaultTalosVersion is the version of a new cluster.
var DefaultTalosVersion = talosrelease.Latest

// checkTalosVersion refuses a Talos release that is too old to have a default Kubernetes version.
func (f *initFlags) checkTalosVersion() error {
	version := "v" + strings.TrimPrefix(f.talosVersion, "v")
	if f.kubernetesVersion != "" || !semver.IsValid(version) || talosrelease.AtLeast(version, talosrelease.Oldest) {
		return nil
	}
	return failure.New(fmt.Errorf("--talos-version %s is too old: Ichor supports Talos %s and later", version, talosrelease.Oldest),
		"use a version such as "+DefaultTalosVersion)
}

// chooseVersions follows the boot images, and gives Kubernetes the default of the Talos release.
func chooseVersions(a *cli.App, f *initFlags, machines []initMachine) error {
	if f.talosVersion == "" {
		if err := checkBooted(machines); err != nil {
			return err
		}
		version, followed := versionToInstall(machines)
		f.talosVersion = version
		if version != DefaultTalosVersion {
			fmt.Fprintf(a.Err, "Using Talos %s, because %s booted %s. For %s, boot every machine from that version.\n",
				a.Clean(version), a.Clean(followed.name), a.Clean(followed.booted), DefaultTalosVersion)
		}
	}
	if f.untested() != "" {
		fmt.Fprintf(a.Err, "warning: this Ichor was not tested with Talos %s; the annotation %s accepts that risk\n", f.untested(), schema.AnnotationAllowUntested)
	}
	f.kubernetesVersion = cmp.Or(f.kubernetesVersion, talosrelease.DefaultKubernetes("v"+strings.TrimPrefix(f.talosVersion, "v")))
	return nil
}

// checkBooted refuses a machine that has booted a release that Ichor does not know. Ichor cannot tell
// whether that release would accept an older config, or run an older installer.
func checkBooted(machines []initMachine) error {
	i := slices.IndexFunc(machines, func(m initMachine) bool { return talosrelease.IsUntested(m.booted) })
	if i < 0 {
		return nil
	}
	m := machines[i]
	hint := fmt.Sprintf("boot it from a Talos %s image, or use a newer Ichor", DefaultTalosVersion)
	if semver.MajorMinor(m.booted) == talosrelease.Untested {
		hint += "; to try the untested release, add --talos-version " + m.booted
	}
	return failure.New(fmt.Errorf("%s booted Talos %s, but this Ichor supports %s to %s", m.name, m.booted, talosrelease.Oldest, talosrelease.Newest), hint)
}

// versionToInstall returns the Talos version of a new cluster, and the machine that decided it. That
// machine has the oldest release, which would refuse a newer config, and the newest patch of it, so
// that no install is a downgrade.
func versionToInstall(machines []initMachine) (version string, followed initMachine) {
	usable := xslices.Filter(machines, func(m initMachine) bool { return talosrelease.AtLeast(m.booted, talosrelease.Oldest) })
	if len(usable) == 0 {
		return DefaultTalosVersion, initMachine{}
	}
	followed = slices.MinFunc(usable, func(a, b initMachine) int {
		return cmp.Or(semver.Compare(semver.MajorMinor(a.booted), semver.MajorMinor(b.booted)), semver.Compare(b.booted, a.booted))
	})
	// A machine that booted from its disk runs no installer, so a newer patch would start with an upgrade.
	preinstalled := slices.ContainsFunc(usable, func(m initMachine) bool { return m.seen.Preinstalled == fact.Yes })
	latest := talosrelease.LatestOf(followed.booted)
	if preinstalled || semver.Compare(followed.booted, latest) > 0 {
		return followed.booted, followed
	}
	return latest, followed
}

// untested returns the Talos release that --talos-version needs an annotation for, or "".
func (f *initFlags) untested() string {
	if semver.MajorMinor("v"+strings.TrimPrefix(f.talosVersion, "v")) != talosrelease.Untested {
		return ""
	}
	return talosrelease.Untested
}
