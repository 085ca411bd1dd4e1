//go:build !unit

package talos_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/talossim"
)

// Every idle pass observes every machine, so a fact that cannot change during a boot must be cached.
func TestObserve_RequestsWhenIdle(t *testing.T) {
	r := newRig(t, "127.0.40.231", 1, 1)
	nodes := r.farm.Nodes()
	for _, n := range nodes {
		r.configure(n, r.render(n))
	}
	r.awaitEmptyEtcd(nodes[0], "")
	require.NoError(t, r.session(nodes[0]).Bootstrap(r.soon()))

	for i, limit := range []int{28, 17} {
		n := nodes[i]
		r.seen(n, "is ready", func(o talos.Observation) bool { return o.Stage == "running" && o.Ready })
		// A read that times out drops the cache, so the cheapest of several observations counts.
		var counts []int
		for range 5 {
			before := len(n.Journal())
			r.seen(n, "answers every read", func(o talos.Observation) bool { return o.Problem == "" })
			counts = append(counts, len(n.Journal())-before)
		}
		require.Positive(t, slices.Min(counts))
		require.LessOrEqual(t, slices.Min(counts), limit, n.Name())
	}
}

func TestObserve_LinksOfSeveralAddresses(t *testing.T) {
	r := startRig(t, talossim.Options{First: "127.0.40.239", Second: "192.168.50.1", Workers: 1, TimeScale: 30})
	o := r.seen(r.farm.Nodes()[0], "shows its addresses", func(o talos.Observation) bool { return len(o.Addresses) > 0 })
	require.Equal(t, []string{"127.0.40.239", "192.168.50.1"}, o.Addresses)
	require.Equal(t, talos.AddressLink{Name: "eth1", Prefix: netip.MustParsePrefix("192.168.50.1/24")}, o.AddressLinks["192.168.50.1"])
}
