package approval

import (
	"fmt"
	"sync"

	"golang.org/x/mod/semver"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installation"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
	"ichor.maesh.dev/validate"
)

var standInBundle = sync.OnceValues(func() (*secretbundle.Bundle, error) { return secretbundle.Generate(validate.StandInContract) })

// BootImageProblem returns why the Talos that a machine booted would refuse its first config, or
// "". It needs no secrets, so it omits the patches if one of them is encrypted.
func BootImageProblem(fleet *schema.Fleet, cluster *schema.TalosCluster, m *schema.TalosMachine, booted string) string {
	target := cluster.Spec.Target(m.Spec).Version
	if !semver.IsValid(booted) || talosrelease.AtLeast(booted, semver.MajorMinor(target)) {
		return ""
	}
	why := ""
	if needs := neededRelease(fleet, *cluster, *m); needs != talosrelease.Oldest && !talosrelease.AtLeast(booted, needs) {
		why = "and its config has documents that need " + needs
	} else if talosrelease.ValidatesKubernetes(booted) && talosrelease.CheckKubernetes(booted, cluster.Spec.KubernetesVersion) != nil {
		why = "which does not support Kubernetes " + cluster.Spec.KubernetesVersion
	} else {
		return ""
	}
	return fmt.Sprintf("%s booted Talos %s, %s; boot it from a Talos %s image", m.Metadata.Name, booted, why, target)
}

func neededRelease(fleet *schema.Fleet, cluster schema.TalosCluster, m schema.TalosMachine) string {
	rendered, err := renderReadable(fleet, cluster, m)
	if err != nil {
		return talosrelease.Oldest // Validation reports it.
	}
	return talosrelease.OldestRelease(rendered.Config)
}

// renderReadable renders a machine's config without secrets, and without its patches if they need any.
func renderReadable(fleet *schema.Fleet, cluster schema.TalosCluster, m schema.TalosMachine) (*render.Rendered, error) {
	bundle, err := standInBundle()
	if err != nil {
		return nil, err
	}
	options := render.Options{Read: fleet.ReadRef, Platform: "cloud"} // A patch may name the install disk.
	rendered, err := render.Render(&cluster, &m, bundle, options)
	if err == nil {
		return rendered, nil
	}
	cluster.Spec.Patches = schema.PatchesSpec{}
	m.Spec.Patches = nil
	return render.Render(&cluster, &m, bundle, options)
}

// NextInstall compares a machine with its declared installer. It returns false if the fleet is invalid.
func NextInstall(fleet *schema.Fleet, m *schema.TalosMachine, seen talos.Observation) (installation.Install, bool) {
	cluster := fleet.Cluster(m.Spec.ClusterRef.Name)
	if cluster == nil {
		return installation.Install{}, false
	}
	rendered, err := renderReadable(fleet, *cluster, *m)
	if err != nil {
		return installation.Install{}, false
	}
	return installation.Next(cluster, m, seen, rendered.Installer), true
}

// InstallerLoss returns why the agent would hold a machine's next install, or nil.
func InstallerLoss(fleet *schema.Fleet, m *schema.TalosMachine, seen talos.Observation) *installation.Loss {
	install, known := NextInstall(fleet, m, seen)
	if !known {
		return nil
	}
	losses := install.Losses()
	if len(losses) == 0 {
		return nil
	}
	return &losses[0]
}
