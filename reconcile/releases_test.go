package reconcile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/internal/testing/fleettest"
	"ichor.maesh.dev/internal/testing/talossim"
	"ichor.maesh.dev/internal/testing/talossim/apid"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile"
	"ichor.maesh.dev/talos"
)

// newReleaseLab starts simulated machines of a Talos version, and declares it with its own contract.
func newReleaseLab(t *testing.T, version string, controlPlanes, workers int, more string) *lab {
	const file = "clusters/prod/cluster.yaml"
	l := newSimulatedLabWith(t, talossim.Options{TalosVersion: version, ControlPlanes: controlPlanes, Workers: workers})
	versions := strings.NewReplacer("v1.13.6", version, "v1.13", semver.MajorMinor(version), "v1.36.2", "v1.34.1")
	l.fleet.write(file, versions.Replace(string(l.fleet.files[file].Data))+more)
	l.amend()
	return l
}

func TestTalosReleases(t *testing.T) {
	t.Parallel()
	t.Run("v1.14 with dedicated partitions", testContract114)
	for _, version := range []string{"v1.11.6", "v1.12.11"} {
		t.Run(version+" is installed and adopted", func(t *testing.T) {
			t.Parallel()
			l := newReleaseLab(t, version, 1, 1, "")
			l.byHand("w-1", "")
			l.run(l.config("installs"), func(r Report) bool { return saysOf(r, "cp-1").Status && saysOf(r, "w-1").Reason == "Adopting" })
			l.push("adopt", "ichor-operation@prod", adoptBody("w-1", l.uuid("w-1")))
			l.run(l.config("adopts"), func(r Report) bool { return allReady(r) && r.Clusters[0].State.Rollout == nil })
			for name, want := range map[string][]any{"cp-1": {"auto"}, "w-1": {"auto", "try", "no_reboot"}} {
				var modes []any
				for _, call := range apid.Accepted(l.farm.Node(name).Journal(), "ApplyConfiguration") {
					modes = append(modes, call.Request["mode"])
				}
				require.Equal(t, want, modes, name)
				require.Equal(t, version, l.runs(name).TalosVersion)
			}
		})
	}
}

func testContract114(t *testing.T) {
	t.Parallel()
	inner := newReleaseLab(t, "v1.14.3", 3, 1, "  patches: {all: [{file: all.yaml}], worker: [{file: worker.yaml}]}\n")
	const head = "---\napiVersion: v1alpha1\nkind: "
	dedicated, volumes := []string{"ETCD", "CRI", "KUBELET", "LOG"}, ""
	for _, name := range dedicated {
		volumes += head + "VolumeConfig\nname: " + name + "\nprovisioning: {maxSize: 1GiB}\n"
	}
	inner.fleet.write("clusters/prod/all.yaml", volumes)
	inner.fleet.write("clusters/prod/worker.yaml", "")
	inner.amend()
	l := newRestoreLab(inner)
	require.Equal(t, strings.Join(dedicated, ", "), l.runs("cp-1").Installation.Dedicated)

	// Talos would accept both changes live, but reads the second only at boot.
	l.fleet.write("clusters/prod/all.yaml", volumes+head+"SysctlConfig\nparams: {vm.swappiness: '10'}\n")
	l.fleet.write("clusters/prod/worker.yaml", head+"SecurityProfileConfig\nworkloadIsolation: false\n")
	commit := l.source.Push(l.fleet.files)
	l.agent(func(r Report) bool {
		return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && r.Clusters[0].State.Rollout == nil
	})
	require.Equal(t, map[string]int{"w-1": 1}, l.accepted("Reboot"))
	marker := func(node labNode, volume string) string {
		return filepath.Join(node.(*talossim.Node).Dir(), volume, "marker")
	}
	for _, node := range l.farm {
		require.Equal(t, "10", l.runs(node.Name()).Active.SysctlConfig()["vm.swappiness"])
		for _, volume := range dedicated {
			require.NoError(t, os.WriteFile(marker(node, volume), nil, 0o600))
		}
	}

	m := l.moment()
	l.restores("restore", m, accepting)
	l.cameBack(l.agent(whole("restore")), "restore", m)
	l.push("remove", "ichor-override@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "remove")+"    confirm: w-1\n    then: reboot\n")
	require.Equal(t, statefile.OperationCompleted, l.operation(l.agent(stands("remove")), "remove").Phase)
	require.Len(t, l.accepted("Reset"), 2, "the last member of the old etcd, and the worker")
	for name := range l.accepted("Reset") {
		for _, volume := range dedicated {
			require.NoFileExists(t, marker(l.farm.Node(name), volume))
		}
	}
}

func TestInstallDisk_Contract114(t *testing.T) {
	cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}, Spec: schema.ClusterSpec{
		Endpoint: "https://10.0.0.1:6443", TalosVersion: "v1.14.1", KubernetesVersion: "v1.36.2", Contract: "v1.14",
	}}
	disks := []talos.Disk{{Path: "/dev/sda", Contents: []string{"ext4"}}, {Path: "/dev/sdb", Symlinks: []string{"/dev/disk/by-id/b"}}}
	for disk, want := range map[string]string{
		"/dev/sda": "^/dev/sda: .* contains ext4", "/dev/disk/by-id/b": "^/dev/sdb: $", "/dev/sdc": "^: none of its disks matches .*/dev/sdc",
	} {
		m := &schema.TalosMachine{Spec: schema.MachineSpec{Role: schema.RoleWorker, Endpoint: "10.0.0.2", Install: &schema.MachineInstall{Disk: disk}}}
		rendered, err := talos.Render(cluster, m, fleettest.Bundle(), talos.RenderOptions{})
		require.NoError(t, err)
		path, problem := installDisk(m, rendered.Config, disks)
		require.Regexp(t, want, path+": "+problem)
	}
}
