package storage

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
)

func TestErases(t *testing.T) {
	mounts := []string{"/var/mnt/data", "/var/lib/extra/"}
	known := Wipe{Mounts: mounts, MountsKnown: true}
	for name, test := range map[string]struct {
		wipe Wipe
		path string
		want fact.Fact
	}{
		"Longhorn's default":       {known, "/var/lib/longhorn/", fact.Yes},
		"an overlay":               {known, "/opt/local-path-provisioner/a", fact.Yes},
		"a user volume":            {known, "/var/mnt/data/a", fact.No},
		"a legacy disk":            {known, "/var/lib/extra", fact.No},
		"beside a user volume":     {known, "/var/mnt/database", fact.Yes},
		"a device":                 {known, "/dev/nvme1n1", fact.No},
		"a PCI address":            {known, "0000:00:1e.0", fact.No},
		"no path":                  {known, "", fact.Unknown},
		"an unread config":         {Wipe{}, "/var/mnt/data", fact.Unknown},
		"only etcd":                {Wipe{Extent: EtcdOnly}, "/var/lib/longhorn", fact.No},
		"a volume, the whole disk": {Wipe{Extent: SystemDisk, Mounts: mounts, MountsKnown: true}, "/var/mnt/data", fact.Unknown},
	} {
		require.Equal(t, test.want, test.wipe.Erases(test.path), name)
	}
}

func threeNodes() Inventory {
	inv := Inventory{Source: "the cluster", Nodes: []string{"a", "b", "c"}, Claims: map[string]string{"pvc-1": "shop/db"}}
	for _, node := range inv.Nodes {
		inv.Replicas = append(inv.Replicas, Replica{Location: Location{node, "/var/lib/longhorn"}, Volume: "pvc-1", Healthy: true})
		inv.Monitors = append(inv.Monitors, Monitor{Location: Location{node, "/var/lib/rook"}, Namespace: "rook-ceph", Name: node})
	}
	return inv
}

func TestDestroyed(t *testing.T) {
	on := func(node string, extent Extent) Wipe {
		return Wipe{Machine: node, Hostname: node, Extent: extent, MountsKnown: true}
	}
	a, b, c := on("a", Ephemeral), on("b", Ephemeral), on("c", Ephemeral)
	evicted := a
	evicted.Evicts = true
	single := func(inv *Inventory) { inv.Replicas = inv.Replicas[:1] }
	for name, test := range map[string]struct {
		change         func(*Inventory)
		wipes          []Wipe
		final, unknown string
	}{
		"one of three":        {wipes: []Wipe{a}},
		"two of three":        {wipes: []Wipe{a, b}, final: "^the majority of .* 1 of 3 would remain"},
		"all":                 {wipes: []Wipe{a, b, c}, final: "^the last replica of 1 Longhorn volume.*shop/db.*\nthe majority"},
		"the only survivor":   {wipes: []Wipe{a, on("b", Gone), on("c", Gone)}, final: "shop/db.*\n.* 0 of 3"},
		"lost already":        {wipes: []Wipe{on("a", EtcdOnly), on("b", Gone), on("c", Gone)}},
		"a single replica":    {change: single, wipes: []Wipe{a}, final: "shop/db"},
		"it is moved first":   {change: single, wipes: []Wipe{evicted}},
		"the others failed":   {change: func(inv *Inventory) { inv.Replicas[1].Healthy, inv.Replicas[2].Healthy = false, false }, wipes: []Wipe{a}, final: "shop/db"},
		"a Node with domain":  {change: single, wipes: []Wipe{{Machine: "a", Hostname: "A.example.com"}}, final: "shop/db"},
		"network monitors":    {change: func(inv *Inventory) { inv.Monitors[0].Claim, inv.Monitors[1].Claim = "x/a", "x/b" }, wipes: []Wipe{a, b}},
		"no such Node":        {wipes: []Wipe{on("d", Ephemeral)}, unknown: "the cluster has no Node"},
		"an unpinned volume":  {change: func(inv *Inventory) { inv.Local = []LocalVolume{{Location{"", "/var/x"}, "x"}} }, wipes: []Wipe{a}, unknown: "the local volumes x"},
		"shards":              {change: func(inv *Inventory) { inv.Shards = []Location{{"a", "/var/x"}} }, wipes: []Wipe{a}, unknown: "erasure-coded"},
		"not read":            {change: func(inv *Inventory) { *inv = Unread("timeout") }, wipes: []Wipe{a}, unknown: `\(timeout\)`},
		"the zero value":      {change: func(inv *Inventory) { *inv = Inventory{} }, wipes: []Wipe{a}, unknown: "nothing was read"},
		"not read, only etcd": {change: func(inv *Inventory) { *inv = Inventory{} }, wipes: []Wipe{on("a", EtcdOnly)}},
		"no storage":          {change: func(inv *Inventory) { *inv = Inventory{Source: "the snapshot"} }, wipes: []Wipe{a}},
	} {
		t.Run(name, func(t *testing.T) {
			inv := threeNodes()
			if test.change != nil {
				test.change(&inv)
			}
			loss := Destroyed(inv, test.wipes)
			require.Regexp(t, test.final, strings.Join(loss.Final, "\n"))
			require.Equal(t, test.final == "", len(loss.Final) == 0, loss.Final)
			require.Regexp(t, test.unknown, strings.Join(loss.Unknown, "\n"))
			require.Equal(t, test.final+test.unknown != "", loss.NeedsAcceptance(), loss.Unknown)
		})
	}
}
