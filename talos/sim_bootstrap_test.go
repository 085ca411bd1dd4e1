//go:build !unit

package talos_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
)

func TestBootstrap_WaitsForAnAddressOutsideTheNetworks(t *testing.T) {
	r, n := newMachine(t, "127.0.40.131", "v1.13.6", "v1.13")
	r.cluster.Spec.Network.ServiceSubnets = []string{"127.0.40.0/24"}
	r.configure(n, r.render(n))
	waits := func(o talos.Observation) bool {
		return o.Etcd.Data == fact.No && o.Etcd.Service == "Waiting" && strings.HasSuffix(o.Etcd.ServiceMessage, "for etcd spec")
	}
	r.seen(n, "waits for its spec", waits)
	require.NoError(t, r.session(n).Bootstrap(r.soon()))
	r.seen(n, "still waits", waits)

	r.cluster.Spec.Network.ServiceSubnets = nil
	require.NoError(t, r.session(n).ApplyConfig(r.soon(), talos.ApplyRequest{Config: r.render(n).Bytes, Mode: talos.ApplyNoReboot}))
	r.seen(n, "runs etcd without another bootstrap", func(o talos.Observation) bool { return len(o.Etcd.Members) == 1 })
}
