package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/plan"
	"ichor.maesh.dev/test/support/fleettest"
)

func TestPlan_Upgrades(t *testing.T) {
	const file = "clusters/prod/cluster.yaml"
	image := "install: {image: factory.example.com/installer/" + strings.Repeat("ab", 32) + ", "
	fleet := newRepository(t)
	for name, c := range map[string]struct {
		rollout  string
		from, to string
		reverse  bool
		noBackup bool
		reboots  string
		text     []string
	}{
		"Talos minor": {from: "talosVersion: v1.13.6", to: "talosVersion: v1.14.1", reboots: "cp-1 cp-2 cp-3 w-1 w-2",
			text: []string{"5 machines are upgraded", "cp-2 reboots into Talos v1.14.1\n", "cp-3 reboots into Talos v1.14.1; POINT OF NO RETURN", "no active backup"}},
		"Talos minor without a backup": {from: "v1.13.6", to: "v1.14.1", noBackup: true,
			text: []string{"does not finish (UpgradeRefused)", "the upgrade to etcd v3.7 cannot be undone without a snapshot", "suspend: true"}},
		"Kubernetes minor without a backup": {from: "v1.36.2", to: "v1.35.2", reverse: true, noBackup: true,
			text: []string{"does not finish (UpgradeRefused)", "the upgrade to Kubernetes v1.36.2 cannot be undone without a snapshot"}},
		"Kubernetes": {from: "v1.36.2", to: "v1.36.3",
			text: []string{"1. kube-apiserver, kube-controller-manager, kube-scheduler, kube-proxy, kubelet on cp-1 move from v1.36.2 to v1.36.3", "5. kubelet on w-2", "6. the bootstrap manifests (builtin) are synced"}},
		"Kubernetes minor": {from: "v1.36.2", to: "v1.35.2", reverse: true,
			text: []string{"1. kube-apiserver on cp-1 moves from v1.35.2 to v1.36.2\n", "3. kube-apiserver, kube-scheduler on cp-3 move",
				"kube-scheduler, kube-proxy, kubelet on cp-2 move from v1.35.2 to v1.36.2; Talos also restarts the API server"}},
		"schematic":         {from: "install: {", to: image, reboots: "cp-1 cp-2 cp-3 w-1 w-2", text: []string{"w-2 installs factory.example.com"}},
		"removed schematic": {from: "install: {", to: image, reverse: true, text: []string{"does not finish (WouldLoseExtensions)"}},
		"revert":            {from: "v1.13.6", to: "v1.13.7", reverse: true, text: []string{"cp-1, cp-2, cp-3, w-1, w-2 (Ahead)"}},
		"manual":            {rollout: "reboots: manual", from: "v1.13.6", to: "v1.13.7", text: []string{"(UpgradePending)", "ichor node upgrade"}},
		"closed window": {rollout: "reboots: window, windows: [{schedule: '0 2 * * *', duration: 2h}]", from: "v1.13.6", to: "v1.13.7",
			reboots: "cp-1 cp-2 cp-3 w-1 w-2", text: []string{"only during a maintenance window"}},
		"freeze": {rollout: "freezes: [{from: 2020-01-01T00:00:00Z, to: 2099-01-01T00:00:00Z, reason: audit}]", from: "v1.13.6", to: "v1.13.7",
			reboots: "cp-1 cp-2 cp-3 w-1 w-2", text: []string{`no change but a revert starts during the freeze "audit" from 2020-01-01 00:00Z to 2099-01-01 00:00Z`}},
	} {
		t.Run(name, func(t *testing.T) {
			base := fleet.copy()
			base.t = t
			base.spec("  contract: v1.13\n  rollout: {" + c.rollout + "}\n")
			if !c.noBackup {
				base.write(backupFile, backupText+"  suspend: true\n")
			}
			change := base.copy()
			if change.edit(file, c.from, c.to); c.reverse {
				base, change = change, base
			}
			report := change.planned(base, base.identities)
			var text strings.Builder
			require.NoError(t, report.WriteText(&text))
			t.Log(text.String())
			var reboots []string
			for _, r := range report.Clusters[0].Reboots {
				reboots = append(reboots, r.Machine)
			}
			require.Equal(t, c.reboots, strings.Join(reboots, " "))
			for _, want := range c.text {
				require.Contains(t, text.String(), want)
			}
		})
	}
}

func TestPlan_NotesSoak(t *testing.T) {
	const file, note = "clusters/prod/cluster.yaml", "each new Talos or Kubernetes version waits until staging has run it for 72h"
	base := newRepository(t)
	base.write("clusters/staging/cluster.yaml", fleettest.Cluster("staging", fleettest.ID(base.newBundle("clusters/staging/secrets.age")), "10.1.0.9", 1))
	base.spec("  rollout: {after: {cluster: staging, soak: 72h}}\n")
	for _, c := range []struct {
		from, to string
		waits    bool
	}{
		{"v1.13.6", "v1.13.7", true},
		{"v1.36.2", "v1.36.3", true},
		{"install: {", "install: {image: factory.example.com/installer/" + strings.Repeat("ab", 32) + ", ", false},
	} {
		change := base.copy()
		change.edit(file, c.from, c.to)
		var text strings.Builder
		require.NoError(t, change.planned(base, base.identities).WriteText(&text))
		require.Contains(t, text.String(), "5 machines are upgraded")
		require.Equal(t, c.waits, strings.Contains(text.String(), note), text.String())
	}
}

func TestPlan_NotesVersionRevertedInStaging(t *testing.T) {
	const staging, note = "clusters/staging/cluster.yaml", "an upgrade to Talos v1.13.6 waits while staging declares only v1.13.5"
	base := newRepository(t)
	base.write(staging, fleettest.Cluster("staging", fleettest.ID(base.newBundle("clusters/staging/secrets.age")), "10.1.0.9", 1))
	base.spec("  rollout: {after: {cluster: staging, soak: 72h}}\n")
	text := func(change *repository) string {
		var b strings.Builder
		require.NoError(t, change.planned(base, base.identities).WriteText(&b))
		return b.String()
	}
	change := base.copy()
	require.NotContains(t, text(change), "declares only")
	change.edit(staging, "v1.13.6", "v1.13.5")
	require.Contains(t, text(change), note)
}

func TestPlan_PatchedImages(t *testing.T) {
	base := newRepository(t)
	base.spec("  rollout: {reboots: automatic}\n  patches: {controlPlane: [{file: images.yaml}]}\n")
	base.write("clusters/prod/images.yaml", "cluster: {etcd: {image: 'etcd:v3.6.12'}, coreDNS: {image: 'coredns:v1.14.1'}}")
	planned := func(from, to string) plan.Cluster {
		change := base.copy()
		change.edit("clusters/prod/images.yaml", from, to)
		return change.planned(base, base.identities).Clusters[0]
	}
	require.Contains(t, planned("v3.6.12", "v3.7.1").Machines[0].Message, "cannot be undone without a snapshot")
	base.write(backupFile, backupText)
	require.Len(t, planned("v3.6.12", "v3.7.1").Reboots, 3)
	require.Contains(t, planned("v3.6.12", "v3.8.0").Machines[0].Message, "cannot skip a release")
	dns := planned("v1.14.1", "v1.14.3")
	require.Equal(t, 3, dns.Counts.Live)
	require.Equal(t, "sync-manifests", dns.Steps[len(dns.Steps)-1].Action)
}

func TestPlan_UpgradeOfAClusterWithABackup(t *testing.T) {
	base := newRepository(t)
	base.write("clusters/prod/backup.yaml", `{apiVersion: ichor.maesh.dev/v1alpha1, kind: TalosEtcdBackup, metadata: {name: hourly},
  spec: {clusterRef: {name: prod}, schedule: "15 * * * *", destination: {s3: {endpoint: "https://s3.example.com", bucket: etcd-backups, prefix: prod}}}}`)
	change := base.copy()
	change.edit("clusters/prod/cluster.yaml", "talosVersion: v1.13.6", "talosVersion: v1.13.7")
	report := change.planned(base, base.identities)
	require.Len(t, report.Clusters[0].Reboots, 5, report.Clusters[0].Notes)
}

func TestPlan_UpgradeThroughTheFirmware(t *testing.T) {
	fleet := newRepository(t)
	planWith := func(rollout string) plan.Cluster {
		base := fleet.copy()
		base.spec("  contract: v1.13\n  rollout: {" + rollout + "}\n")
		change := base.copy()
		change.edit("clusters/prod/cluster.yaml", "v1.13.6", "v1.13.7")
		return change.planned(base, base.identities).Clusters[0]
	}
	firmware, kexec := planWith(""), planWith("rebootMode: kexec")
	require.Contains(t, strings.Join(firmware.Notes, "\n"), "detach any boot media")
	require.NotContains(t, strings.Join(kexec.Notes, "\n"), "boot media")
	require.Greater(t, firmware.EstimatedSeconds, kexec.EstimatedSeconds)
}
