package reconcile

import (
	"context"
	"fmt"
	"net"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"ichor.maesh.dev/talos"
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
		require.Equal(l.t, kubernetesVersion, talos.ReleaseOf(o.KubeletImage), node.Name())
		for _, pod := range o.StaticPods {
			require.Equal(l.t, kubernetesVersion, talos.ReleaseOf(pod.Image), node.Name())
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

func TestUpgrade_LosesNoWrite(t *testing.T) {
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
