package soak

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/test/model"
)

func TestMonitor_RepeatedBootstrap(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		between func(*model.Machine)
		broken  bool
	}{
		"during the pull":      {func(m *model.Machine) { m.Service = "Preparing" }, true},
		"after a failure":      {func(m *model.Machine) { m.Service = "Failed" }, false},
		"after a reboot":       {func(m *model.Machine) { m.Boot++ }, false},
		"after etcd has begun": {func(m *model.Machine) { m.Bootstrap(); m.Boot++ }, true},
	} {
		w := newWorld(1, sharedKeys(t))
		m := w.addMachine(w.addCluster("prod", 1, w.keys.Clusters[0]), "cp-1", schema.RoleControlPlane)
		accept := func() { w.monitor.bootstrap(taken{Call: model.Call{Machine: m, BootID: m.BootID()}}, "", name) }
		accept()
		test.between(m)
		accept()
		require.Equal(t, test.broken, len(w.monitor.broken) > 0, name)
	}
}

func TestMonitor_InstallOverRunningSystem(t *testing.T) {
	t.Parallel()
	w := newWorld(1, sharedKeys(t))
	m := w.addMachine(w.addCluster("prod", 1, w.keys.Clusters[0]), "cp-1", schema.RoleControlPlane)
	install := taken{Call: model.Call{Machine: m, Action: "install"}}
	w.monitor.wayBack(install, "the install")
	require.Empty(t, w.monitor.broken)
	m.Rollback() // The other entry is the default from now on.
	w.monitor.wayBack(install, "the install")
	require.Len(t, w.monitor.broken, 1)
}
