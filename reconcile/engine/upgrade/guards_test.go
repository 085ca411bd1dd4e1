package upgrade

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/engine/steps"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/talosrelease"
	"ichor.maesh.dev/talos/render"
)

// decisionWith returns a decision on one healthy control plane with Talos 1.14 and Kubernetes 1.35.
func decisionWith(gitVersion string) (*steps.Decision, *schema.TalosMachine) {
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "cp-1"}, Spec: schema.MachineSpec{Role: schema.RoleControlPlane, UUID: "1", Approved: true}}
	seen := core.Seen{Observation: talos.Observation{Mode: talos.ModeConfigured, UUID: "1", TalosVersion: "v1.14.1",
		Etcd: talos.EtcdObservation{MemberID: 1, Members: []talos.EtcdMember{{ID: 1, Name: "cp-1"}}, StorageVersion: "v3.7.0"}}}
	seen.Config.Images = render.Images{APIServer: "server:v1.35.0", Kubelet: "kubelet:v1.35.0"}
	return steps.NewDecision(&core.Input{
		Cluster: core.Cluster{Object: &schema.TalosCluster{Spec: schema.ClusterSpec{TalosVersion: gitVersion}}, Machines: []*schema.TalosMachine{m}},
		State:   &clusterstate.State{}, Seen: map[string]core.Seen{"cp-1": seen},
	}), m
}

func TestObjection_KeepsExtensionsAndSecureBoot(t *testing.T) {
	own := strings.Repeat("ab", 32)
	d, m := decisionWith("v1.14.2")
	for _, c := range []struct {
		image      string
		secureBoot fact.Fact
		want       string
	}{
		{"", fact.No, "WouldLoseExtensions"},
		{schema.LegacyInstaller, fact.No, "WouldLoseExtensions"},
		{schema.FactoryInstaller + "/" + schema.EmptySchematic, fact.No, ""},
		{schema.FactoryInstaller + "/" + own, fact.Yes, "WouldLoseSecureBoot"},
		{schema.FactoryInstaller + "-secureboot/" + own, fact.Yes, ""},
	} {
		d.In.Cluster.Object.Spec.Install.Image = c.image
		target, seen := d.In.Cluster.Object.Spec.Target(m.Spec), d.In.Seen["cp-1"]
		seen.Installation = render.Installation{Known: true, Schematic: own, Extensions: "iscsi-tools", SecureBoot: c.secureBoot}
		seen.Config.Installer = render.Installer{Version: target.Version, Image: target.Image, Schematic: target.Schematic, Declared: target.Declared}
		require.Equal(t, c.want, objection(d, m, seen).Reason, c.image)
	}
}

func TestKubernetesObjection(t *testing.T) {
	d, _ := decisionWith("v1.14.1")
	d.In.Cluster.Backups = []*schema.TalosEtcdBackup{{}}
	for want, step := range map[string]change{
		"^$":                        {"cp-1", render.APIServer, "server:v1.36.0"},
		"to a v1.36 release first":  {"cp-1", render.APIServer, "server:v1.37.0"},
		"newer than the API server": {"cp-1", render.Kubelet, "kubelet:v1.36.0"},
		"upgrade Talos first":       {"cp-1", render.Kubelet, "kubelet:v1.38.0"},
	} {
		require.Regexp(t, want, display.Text(kubernetesObjection(d, []change{step}).Message))
	}
}

func TestCheckJoin(t *testing.T) {
	for _, c := range []struct {
		booted, target, needs string
		diskImage             fact.Fact
		want                  string
	}{
		{"v1.12.6", "v1.14.1", "v1.12", fact.No, "^$"},
		{"v1.11.6", "v1.14.1", "v1.12", fact.No, "documents that need v1.12; boot it from a Talos v1.14.1 image"},
		{"v1.14.0", "v1.14.1", "v1.12", fact.Yes, "^$"},
		{"v1.14.1", "v1.13.6", "v1.12", fact.Yes, "newer than Git"},
		{"v1.12.6", "v1.14.1", "v1.12", fact.Yes, "more than one minor"},
		{"v1.13.6", "v1.14.1", "v1.12", fact.Yes, "cannot read storage version v3.7"},
	} {
		d, m := decisionWith(c.target)
		seen := core.Seen{Observation: talos.Observation{TalosVersion: c.booted, Preinstalled: c.diskImage}}
		seen.Config.Installer.Version, seen.Config.NeedsTalos = c.target, c.needs
		require.Regexp(t, c.want, display.Text(CheckJoin(d, m, seen).Message), "%+v", c)
	}
}

func TestCheckJoin_BootedTalosValidatesKubernetes(t *testing.T) {
	for _, c := range []struct {
		booted    string
		diskImage fact.Fact
		want      string
	}{
		{"v1.13.6", fact.No, "^$"},
		{"v1.12.6", fact.No, "does not support Kubernetes v1.36.2"},
		{"v1.10.9", fact.No, "^$"},
		{"v1.10.9", fact.Yes, "does not support Kubernetes v1.36.2"},
	} {
		d, m := decisionWith("v1.14.1")
		seen := core.Seen{Observation: talos.Observation{TalosVersion: c.booted, Preinstalled: c.diskImage}}
		seen.Config.Installer.Version, seen.Config.NeedsTalos = "v1.14.1", talosrelease.Oldest
		seen.Config.Targets.Kubelet = "kubelet:v1.36.2"
		require.Regexp(t, c.want, display.Text(CheckJoin(d, m, seen).Message), "%+v", c)
	}
}

func TestAwaitComponent_ReadsRunningImage(t *testing.T) {
	const to = "scheduler:v1.36.0@sha256:ab"
	d, _ := decisionWith("v1.14.1")
	for running, done := range map[string]bool{"scheduler:v1.35.0": false, "": false, "scheduler:v1.36.0": true, "sha256:cd": true} {
		seen := d.In.Seen["cp-1"]
		seen.Stage, seen.Ready, seen.Config.Images.Scheduler = "running", true, to
		seen.StaticPods = []talos.StaticPod{{Name: "kube-scheduler", Image: running, Started: time.Unix(1, 0), Current: true, Ready: true}}
		d.In.Seen["cp-1"] = seen
		missing := awaitComponent(d, &clusterstate.ComponentUpgrade{Machine: "cp-1", Images: []clusterstate.ImageChange{{Component: "kube-scheduler", To: to}}}, seen)
		require.Equal(t, done, missing == "", "%q: %s", running, missing)
	}
}
