package talossim_test

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"ichor.maesh.dev/test/support/fleettest"
	"ichor.maesh.dev/test/talossim"
)

func TestVIP_IsNotTakenDuringAlarm(t *testing.T) {
	const vip = "127.0.221.10"
	b := newBench(t, talossim.Options{First: "127.0.221.1", ControlPlanes: 1, TimeScale: 50})
	b.patch = "cluster: {etcd: {extraArgs: {quota-backend-bytes: '16000000'}}}"
	cp := b.farm.Nodes()[0]
	b.configure(cp)
	b.bootstrap(cp)
	b.ready(cp)
	b.apply(cp, live, fleettest.VIPPatch(vip, "eth0"))
	held := func() bool {
		holder, _ := b.farm.World().VIPs.Holder(netip.MustParseAddr(vip))
		return holder.IsValid()
	}
	b.until("the VIP is held", func(context.Context) (bool, error) { return held(), nil })

	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + cp.Address() + ":2379"}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer etcd.Close()
	b.until("the alarm", func(ctx context.Context) (bool, error) {
		_, err := etcd.Put(ctx, "/filler", strings.Repeat("x", 1_000_000))
		return err != nil && strings.Contains(err.Error(), "database space exceeded"), nil
	})
	require.True(t, held(), "the holder keeps its lease")

	b.apply(cp, staged, fleettest.VIPPatch(vip, "eth0"), "cluster: {etcd: {extraArgs: {quota-backend-bytes: '64000000'}}}")
	b.reboot(cp)
	b.until("etcd is healthy", func(ctx context.Context) (bool, error) {
		service, err := b.service(ctx, cp, "etcd")
		return service.GetHealth().GetHealthy(), err
	})
	require.Never(t, held, 2*time.Second, 50*time.Millisecond)

	_, err = b.admin(cp).EtcdAlarmDisarm(t.Context())
	require.NoError(t, err)
	b.until("the VIP is held again", func(context.Context) (bool, error) { return held(), nil })
}
