package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

func TestMonitor_Rebuild(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		operation     string
		wiped, broken bool
	}{
		"signed, after a wipe": {"second", true, false},
		"by itself":            {"", true, true},
		"the same signature":   {"first", true, true},
		"beside data":          {"second", false, true},
	} {
		w := newWorld(1, sharedKeys(t))
		w.monitor.signed["first"], w.monitor.signed["second"] = true, true
		m := w.addMachine(w.addCluster("prod", 1, w.keys.Clusters[0]), "cp-1", schema.RoleControlPlane)
		call := taken{Call: model.Call{Machine: m, BootID: m.BootID()}}
		w.monitor.bootstrap(call, "first", name)
		m.Bootstrap()
		if test.wiped {
			m.WipeEtcd()
		}
		w.monitor.bootstrap(call, test.operation, name)
		require.Equal(t, test.broken, len(w.monitor.broken) > 0, name)
	}
}
