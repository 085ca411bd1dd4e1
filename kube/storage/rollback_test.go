package storage

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWithRollback(t *testing.T) {
	for name, test := range map[string]struct {
		change    func(snapshot, cluster *Inventory)
		forgotten bool
		warns     bool
	}{
		"unchanged":         {change: func(_, c *Inventory) { c.Replicas[0], c.Replicas[1] = c.Replicas[1], c.Replicas[0] }},
		"moved":             {change: func(_, c *Inventory) { c.Replicas[0].Node = "d" }, forgotten: true},
		"rebuilt in place":  {change: func(_, c *Inventory) { c.Replicas[0].Directory = "pvc-1-5f3a" }, forgotten: true},
		"failed since":      {change: func(_, c *Inventory) { c.Replicas[0].Healthy = false }, forgotten: true},
		"created since":     {change: func(s, _ *Inventory) { s.Replicas, s.Claims = nil, nil }, forgotten: true},
		"deleted since":     {change: func(_, c *Inventory) { c.Replicas, c.Claims = nil, nil }, forgotten: true},
		"only the snapshot": {change: func(_, c *Inventory) { *c = Unread("timeout") }, warns: true},
		"only the cluster":  {change: func(s, _ *Inventory) { *s = Inventory{} }, warns: true},
		"no Longhorn":       {change: func(s, c *Inventory) { s.Replicas, *c = nil, Inventory{} }},
	} {
		t.Run(name, func(t *testing.T) {
			snapshot, cluster := threeNodes(), threeNodes()
			test.change(&snapshot, &cluster)
			loss := Loss{}.WithRollback(snapshot, cluster)
			require.Equal(t, test.forgotten, loss.NeedsAcceptance())
			require.Equal(t, test.warns, len(loss.Warnings) > 0)
			if test.forgotten {
				require.Regexp(t, "1 Longhorn volume whose .*: shop/db; .*orphan deletion off", loss.Forgotten[0])
			}
		})
	}
}

func TestAddReplica_ReadsItsDirectory(t *testing.T) {
	var inv Inventory
	require.NoError(t, inv.addReplica([]byte(`{"spec": {"volumeName": "pvc-1", "healthyAt": "then", "dataDirectoryName": "pvc-1-5f3a"}}`)))
	require.Equal(t, []Replica{{Volume: "pvc-1", Healthy: true, Directory: "pvc-1-5f3a"}}, inv.Replicas)
}
