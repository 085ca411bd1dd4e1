package talossim_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"ichor.maesh.dev/test/talossim"
)

func TestOneControlPlaneComesUpFromMaintenance(t *testing.T) {
	b := newBench(t, talossim.Options{First: "127.0.20.1", ControlPlanes: 1})
	n := b.farm.Nodes()[0]
	started := time.Now()
	b.configure(n)
	t.Logf("configured after %s", time.Since(started))
	b.bootstrap(n)
	t.Logf("bootstrapped after %s", time.Since(started))
	b.voters(n, 1)
	b.ready(n)
	t.Logf("ready after %s, %d boots", time.Since(started), n.Boots())
}

func TestThreeControlPlanesAndAWorkerComeUp(t *testing.T) {
	b := newBench(t, talossim.Options{First: "127.0.20.11", ControlPlanes: 3, Workers: 1})
	nodes := b.farm.Nodes()
	started := time.Now()
	b.configure(nodes...)
	t.Logf("configured after %s", time.Since(started))
	b.bootstrap(nodes[0])
	t.Logf("bootstrapped after %s", time.Since(started))
	b.voters(nodes[0], 3)
	t.Logf("joined after %s", time.Since(started))
	b.ready(nodes...)
	t.Logf("ready after %s", time.Since(started))
}

// LooseMembership speeds up joins because etcd no longer requires stable connections to all voters.
func TestLooseMembership_SkipsEtcdsHealthCheck(t *testing.T) {
	b := newBench(t, talossim.Options{First: "127.0.20.141", ControlPlanes: 3, Workers: 1, TimeScale: 100, LooseMembership: true})
	nodes := b.farm.Nodes()
	b.configure(nodes...)
	b.bootstrap(nodes[0])
	b.voters(nodes[0], 3)
	b.ready(nodes...)

	require.NoError(t, nodes[2].PowerOff())
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + nodes[0].Address() + ":2379"}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer etcd.Close()
	b.eventually("a quorum of two", func(ctx context.Context) error { _, err := etcd.Put(ctx, "key", "value"); return err })
	added, err := etcd.MemberAdd(t.Context(), []string{"http://" + nodes[3].Address() + ":2380"})
	require.NoError(t, err, "a strict etcd adds no voter while another is down")
	require.Len(t, added.Members, 4)
}
