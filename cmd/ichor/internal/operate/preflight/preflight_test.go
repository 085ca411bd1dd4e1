package preflight

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/objectstore"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/test/support/storetest"
)

func TestCheckClock(t *testing.T) {
	require.Equal(t, Skip, checkClock(nil).Status)
	for skew, want := range map[time.Duration]Status{time.Second: OK, time.Minute: Warn, -time.Minute: Warn, -6 * time.Minute: Fail} {
		c, now := &checker{}, time.Unix(1e9, 0)
		c.recordSkew(&objectstore.ProbeResult{StoreTime: now, LocalTime: now})
		c.recordSkew(&objectstore.ProbeResult{StoreTime: now, LocalTime: now.Add(skew)})
		require.Equal(t, want, checkClock(c.skews).Status, skew)
	}
}

func TestCheckNode(t *testing.T) {
	cluster := &schema.TalosCluster{Spec: schema.ClusterSpec{Install: schema.InstallSpec{Disk: "/dev/sda"}}}
	c := &checker{fleet: &schema.Fleet{Clusters: []*schema.TalosCluster{cluster}}}
	c.Trusted = []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}
	type node struct {
		spec schema.MachineSpec
		seen talos.Observation
	}
	for _, test := range []struct {
		status  Status
		message string
		change  func(*node)
	}{
		{OK, "is approved", func(*node) {}},
		{OK, "is approved", func(n *node) { n.spec.Fingerprint, n.spec.Endpoint = "", "10.1.0.1" }},
		{OK, "runs Talos", func(n *node) { n.seen.Mode = talos.ModeConfigured }},
		{Warn, "not approved", func(n *node) { n.spec.Approved = false }},
		{Warn, "none of its disks matches /dev/sda", func(n *node) { n.seen.Disks = nil }},
		{Warn, "/dev/sda contains ext4", func(n *node) { n.seen.Disks[0].Contents = []string{"ext4"} }},
		{Fail, "spec.fingerprint", func(n *node) { n.seen.Fingerprint = "other" }},
		{Fail, "spec.uuid", func(n *node) { n.seen.UUID = "other" }},
		{Fail, "spec.uuid", func(n *node) { n.seen.UUID, n.seen.Mode = "other", talos.ModeConfigured }},
		{Fail, "refused", func(n *node) { n.seen = talos.Observation{DialProblem: "refused"} }},
	} {
		n := node{
			schema.MachineSpec{Endpoint: "10.0.0.1", UUID: "u", Fingerprint: "f", Approved: true},
			talos.Observation{Mode: talos.ModeMaintenance, UUID: "U", Fingerprint: "f", Disks: []talos.Disk{{Path: "/dev/sda"}}},
		}
		test.change(&n)
		got := c.checkNode(&schema.TalosMachine{Spec: n.spec}, n.seen, true)
		require.Contains(t, got.Message, test.message)
		require.Equal(t, test.status, got.Status, got.Message)
		require.Equal(t, test.status == OK, got.Fix == "", got.Message)
	}
}

// ignoresConditions is a store that makes every write.
type ignoresConditions struct{ objectstore.Store }

func (s ignoresConditions) Put(ctx context.Context, key string, data []byte, _ objectstore.If) (string, error) {
	return s.Store.Put(ctx, key, data, objectstore.If{})
}

func TestCheckState_WarnsAUserWithoutConditionalWrites(t *testing.T) {
	c := &checker{}
	c.Personal = true
	c.Timeout = time.Minute
	c.OpenState = func(context.Context) (objectstore.Store, error) { return ignoresConditions{storetest.NewMemory()}, nil }
	got := c.checkState(t.Context())
	require.Equal(t, Warn, got.Status, got.Message)
	require.Contains(t, got.Message, "lacks conditional writes")
}
