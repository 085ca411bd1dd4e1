package installdisk_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/machineconfig/installdisk"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/test/support/fleettest"
)

type setup struct {
	contract string
	// shared is the cluster's disk.
	shared string
	own    schema.MachineInstall
	patch  string
}

func (s setup) predict(t *testing.T, disks ...talos.Disk) installdisk.Prediction {
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}, Spec: schema.ClusterSpec{
		Endpoint: "https://10.0.0.1:6443", TalosVersion: "v1.14.1", KubernetesVersion: "v1.36.2", Contract: s.contract,
		Install: schema.InstallSpec{Disk: s.shared},
	}}
	cluster.Source.File = "cluster.yaml"
	if s.patch != "" {
		cluster.Spec.Patches.Worker = []schema.Patch{{File: "base.yaml"}}
	}
	m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "w-1"}, Spec: schema.MachineSpec{Role: schema.RoleWorker, Endpoint: "10.0.0.2", Install: &s.own}}
	m.Source.File = "w-1.yaml"
	m.Spec.ClusterRef.Name = "prod"
	read := func(_ string, ref schema.FileRef) (string, []byte, error) { return ref.File, []byte(s.patch), nil }
	rendered, err := render.Render(cluster, m, fleettest.Bundle(), render.Options{Read: read})
	require.NoError(t, err)
	return installdisk.Predict(m, rendered.InstallDisk(cluster, m), disks)
}

func disk(name string, contents ...string) talos.Disk {
	return talos.Disk{Path: "/dev/" + name, Size: 100 << 30, Model: "ssd", Transport: "sata", Serial: name, Symlinks: []string{"/dev/disk/by-id/" + name}, Contents: contents}
}

func unattended(match string) string {
	return "{apiVersion: v1alpha1, kind: UnattendedInstallConfig, provisioning: {diskSelector: {match: '" + match + "'}}}"
}

func TestPredict_ReadsTheRenderedConfig(t *testing.T) {
	const toSDB, toSDC = "machine: {install: {disk: /dev/sdb}}", "machine: {install: {disk: /dev/sdc}}"
	const conflict = "a patch in base.yaml selects the install disk /dev/sdb, but spec.install in w-1.yaml declares /dev/sda"
	wipeSDA := schema.MachineInstall{Disk: "/dev/sda", Wipe: true}
	bySerial := "machine: {install: {diskSelector: {serial: sdb}}}"
	for name, test := range map[string]struct {
		setup
		outcome installdisk.Outcome
		disks   []string
		says    string
	}{
		"the cluster's disk":         {setup{"v1.13", "/dev/sda", schema.MachineInstall{}, ""}, installdisk.Installs, []string{"/dev/sda"}, ""},
		"a disk by its ID":           {setup{"v1.14", "/dev/disk/by-id/sdc", schema.MachineInstall{}, ""}, installdisk.Installs, []string{"/dev/sdc"}, ""},
		"a missing disk":             {setup{"v1.14", "/dev/sdx", schema.MachineInstall{}, ""}, installdisk.Refused, nil, "matches /dev/sdx.*in spec.install"},
		"data without consent":       {setup{"v1.14", "/dev/sdb", schema.MachineInstall{}, ""}, installdisk.Refused, []string{"/dev/sdb"}, "contains ext4.*reclaim w-1 --cluster prod --disk /dev/sdb"},
		"data with consent":          {setup{"v1.13", "/dev/sdb", schema.MachineInstall{Wipe: true}, ""}, installdisk.Erases, []string{"/dev/sdb"}, ""},
		"consent for another disk":   {setup{"v1.13", "", wipeSDA, toSDB}, installdisk.Refused, nil, conflict},
		"the same in a document":     {setup{"v1.14", "", wipeSDA, unattended(`disk.dev_path == "/dev/sdb"`)}, installdisk.Refused, nil, conflict},
		"the same by a selector":     {setup{"v1.13", "", wipeSDA, bySerial}, installdisk.Refused, nil, "a patch in base.yaml selects"},
		"an overriding empty disk":   {setup{"v1.13", "/dev/sda", schema.MachineInstall{}, toSDC}, installdisk.Overridden, []string{"/dev/sdc"}, "in cluster.yaml declares"},
		"another name for the disk":  {setup{"v1.13", "/dev/disk/by-id/sdc", schema.MachineInstall{}, toSDC}, installdisk.Installs, []string{"/dev/sdc"}, ""},
		"only a patch":               {setup{"v1.13", "", schema.MachineInstall{}, toSDC}, installdisk.Installs, []string{"/dev/sdc"}, ""},
		"only a patch, and its data": {setup{"v1.13", "", schema.MachineInstall{}, toSDB}, installdisk.Refused, []string{"/dev/sdb"}, "another disk in the patch in base.yaml"},
		"a patch gives no consent":   {setup{"v1.13", "/dev/sdb", schema.MachineInstall{}, "machine: {install: {wipe: true}}"}, installdisk.Refused, []string{"/dev/sdb"}, "contains"},
		"several empty disks":        {setup{"v1.14", "", schema.MachineInstall{}, unattended(`disk.serial != "sdb"`)}, installdisk.Installs, []string{"/dev/sda", "/dev/sdc"}, ""},
		"consent for several disks": {setup{"v1.13", "", schema.MachineInstall{DiskSelector: map[string]any{"model": "ssd"}, Wipe: true}, ""},
			installdisk.Refused, []string{"/dev/sdb"}, "any of /dev/sda, /dev/sdb, /dev/sdc"},
	} {
		t.Run(name, func(t *testing.T) {
			got := test.predict(t, disk("sda"), disk("sdb", "ext4"), disk("sdc"))
			require.Equal(t, test.outcome, got.Outcome, display.Text(got.Problem))
			require.Equal(t, test.disks, got.Disks)
			require.Regexp(t, test.says, display.Text(got.Problem))
			require.Equal(t, test.says == "", display.Text(got.Problem) == "")
		})
	}
}

// Talos does not install itself again, so its etcd would start with what the disks hold.
func TestPredict_EarlierTalos(t *testing.T) {
	const meta = "partition META talosmeta"
	for name, test := range map[string]struct {
		system, other []string
		outcome       installdisk.Outcome
		says          string
	}{
		"with EPHEMERAL":            {[]string{"gpt", meta, "partition EPHEMERAL luks"}, nil, installdisk.ReusesData, "erase that data with 'ichor node reclaim w-1 --cluster prod'"},
		"with etcd on another disk": {[]string{meta}, []string{"partition ETCD xfs"}, installdisk.ReusesData, "keep its ETCD partition"},
		"wiped except for META":     {[]string{"gpt", meta, "partition EPHEMERAL"}, nil, installdisk.StartsTalos, ""},
		"without META":              {[]string{"partition EPHEMERAL xfs"}, nil, installdisk.Erases, ""},
	} {
		t.Run(name, func(t *testing.T) {
			got := setup{"v1.13", "/dev/sda", schema.MachineInstall{Wipe: true}, ""}.predict(t, disk("sda", test.system...), disk("sdb", test.other...))
			require.Equal(t, test.outcome, got.Outcome)
			require.Contains(t, display.Text(got.Problem), test.says)
		})
	}
}
