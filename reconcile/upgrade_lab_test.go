//go:build !unit

package reconcile

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/mod/semver"

	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/support/statetest"
	"ichor.maesh.dev/test/talossim"
	"ichor.maesh.dev/test/talossim/apid"
)

// bump commits new versions, and returns a condition that holds once the upgrade is done.
func (l *lab) bump(talosVersion, kubernetesVersion string) func(Report) bool {
	const file = "clusters/prod/cluster.yaml"
	l.fleet.write(file, regexp.MustCompile(`talosVersion: .*\n.*kubernetesVersion: .*`).ReplaceAllString(string(l.fleet.files[file].Data),
		"talosVersion: "+talosVersion+"\n  kubernetesVersion: "+kubernetesVersion))
	commit := l.source.Push(l.fleet.files)
	return func(r Report) bool { return allReady(r) && r.Clusters[0].State.Revision.Applied == commit }
}

func (l *lab) requireVersions(talosVersion, kubernetesVersion string) {
	for _, node := range l.farm {
		o := l.runs(node.Name())
		require.Equal(l.t, talosVersion, o.TalosVersion, node.Name())
		require.Equal(l.t, kubernetesVersion, imagename.ReleaseOf(o.KubeletImage), node.Name())
		for _, pod := range o.StaticPods {
			require.Equal(l.t, kubernetesVersion, imagename.ReleaseOf(pod.Image), node.Name())
		}
	}
}

// keepWriting writes through each member in turn, and requires that at most one of them is down.
// stop returns the acknowledged writes.
func (l *lab) keepWriting() (stop func() map[string]string) {
	var clients []*clientv3.Client
	for _, name := range l.controlPlanes() {
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + l.farm.Node(name).Address() + ":2379"}, Logger: zap.NewNop()})
		require.NoError(l.t, err)
		l.t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	ctx, cancel := context.WithCancel(l.t.Context())
	var group sync.WaitGroup
	var mu sync.Mutex
	acknowledged := map[string]string{}
	for member, client := range clients {
		group.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				key := fmt.Sprint(registryData, member, "-", n)
				writing, done := context.WithTimeout(ctx, 200*time.Millisecond)
				if _, err := client.Put(writing, key, "x"); err == nil {
					mu.Lock()
					acknowledged[key] = "x"
					mu.Unlock()
				}
				<-writing.Done()
				done()
			}
		})
	}
	group.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(l.poll) {
			down := slices.DeleteFunc(l.controlPlanes(), func(name string) bool {
				connection, err := net.Dial("tcp", l.farm.Node(name).Address()+":2380")
				return err == nil && connection.Close() == nil
			})
			if len(down) > 1 {
				l.t.Errorf("etcd lost its quorum: %v are down", down)
				return
			}
		}
	})
	l.t.Cleanup(group.Wait)
	return func() map[string]string { cancel(); group.Wait(); return acknowledged }
}

func TestLong_Upgrade_LosesNoWrite(t *testing.T) {
	t.Parallel()
	l := newRestoreLab(newReleaseLab(t, "v1.12.11", 3, 2, ""))
	stop := l.keepWriting()
	for _, to := range [][2]string{{"v1.13.6", "v1.34.1"}, {"v1.14.1", "v1.35.2"}} {
		l.agent(l.bump(to[0], to[1]))
		l.requireVersions(to[0], to[1])
	}
	acknowledged := stop()
	t.Logf("%d acknowledged writes", len(acknowledged))
	require.NotEmpty(t, acknowledged)
	for _, name := range l.controlPlanes() {
		require.Subset(t, l.held(name), acknowledged, name)
		require.Equal(t, "v3.7.0", l.runs(name).Etcd.StorageVersion)
	}
	require.Equal(t, map[string]int{"cp-1": 2, "cp-2": 2, "cp-3": 2, "w-1": 2, "w-2": 2}, l.accepted("Upgrade"))
	require.Len(t, l.contents().Snapshots, 5, "the first, one per Talos version, the point of no return and Kubernetes")
}

func TestPass_EndsQuietPeriodAtTheFirstPollAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newModelLab(t, 1, 1)
		config := l.config("agent")
		l.run(config, allReady)
		var began, ended time.Time
		upgraded := l.bump(l.runs("w-1").TalosVersion, "v1.36.11")
		l.run(config, func(r Report) bool {
			if len(r.Clusters) == 0 || r.Clusters[0].State == nil {
				return false
			}
			if record := r.Clusters[0].State.Machines["w-1"].Unhealthy; record != nil {
				began, ended = record.QuietSince, time.Time{}
			} else if ended.IsZero() {
				ended = time.Now()
			}
			return upgraded(r)
		})
		require.GreaterOrEqual(t, ended.Sub(began), config.Timing.Quiet)
		require.Less(t, ended.Sub(began), config.Timing.Quiet+config.Timing.Busy)
	})
}

// newReleaseLab starts simulated machines of a Talos version, and declares it with its own contract.
func newReleaseLab(t *testing.T, version string, controlPlanes, workers int, more string) *lab {
	const file = "clusters/prod/cluster.yaml"
	l := newSimulatedLabWith(t, talossim.Options{TalosVersion: version, ControlPlanes: controlPlanes, Workers: workers})
	versions := strings.NewReplacer("v1.13.6", version, "v1.13", semver.MajorMinor(version), "v1.36.2", "v1.34.1")
	l.fleet.write(file, versions.Replace(string(l.fleet.files[file].Data))+more)
	l.amend()
	return l
}

func TestLong_TalosReleases(t *testing.T) {
	t.Parallel()
	t.Run("v1.14 with dedicated partitions", testContract114)
	for _, version := range []string{"v1.11.6", "v1.12.11"} {
		t.Run(version+" is installed and adopted", func(t *testing.T) {
			t.Parallel()
			l := newReleaseLab(t, version, 1, 1, "")
			l.byHand("w-1", "")
			l.run(l.config("installs"), func(r Report) bool { return saysOf(r, "cp-1").Status && saysOf(r, "w-1").Reason == "Adopting" })
			l.push("adopt", "ichor-operation@prod", adoptBody("w-1", l.uuid("w-1")))
			l.run(l.config("adopts"), func(r Report) bool { return allReady(r) && statetest.Alone(r.Clusters[0].State).Rollout == nil })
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
		return allReady(r) && r.Clusters[0].State.Revision.Applied == commit && statetest.Alone(r.Clusters[0].State).Rollout == nil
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
	l.restores("restore", m, "") // No local data is lost, so none must be accepted.
	l.cameBack(l.agent(whole("restore")), "restore", m)
	l.push("remove", "ichor-override@prod", fleettest.NodeAction("w-1", l.uuid("w-1"), "remove")+"    confirm: w-1\n    then: reboot\n")
	require.Equal(t, clusterstate.OperationCompleted, l.operation(l.agent(stands("remove")), "remove").Phase)
	require.Len(t, l.accepted("Reset"), 2, "the last member of the old etcd, and the worker")
	for name := range l.accepted("Reset") {
		for _, volume := range dedicated {
			if name == "w-1" || volume == "ETCD" {
				require.NoFileExists(t, marker(l.farm.Node(name), volume))
			} else {
				require.FileExists(t, marker(l.farm.Node(name), volume), "a restore wipes only ETCD")
			}
		}
	}
}
