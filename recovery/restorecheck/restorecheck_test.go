package restorecheck

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/internal/helper/fact"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestCheck(t *testing.T) {
	mixed := Nodes{"cp-1": {Etcd: "v3.7", Kubernetes: "v1.37"}, "cp-2": {Etcd: "v3.6", Kubernetes: "v1.36"}, "cp-3": {}}
	for _, test := range []struct {
		snapshot    Snapshot
		acceptOlder bool
		want        string
	}{
		{Snapshot{}, false, ""},
		{Snapshot{Storage: "3.6.0", Kubernetes: "v1.36.2"}, false, ""},
		{Snapshot{Storage: "3.5.0", Kubernetes: "v1.37.9"}, false, ""},
		{Snapshot{Storage: "junk", Kubernetes: "latest"}, false, ""},
		{Snapshot{Storage: "3.7.0", Kubernetes: ""}, true, "which cp-2 (etcd v3.6) cannot read"},
		{Snapshot{Storage: "", Kubernetes: "v1.38.0"}, true, "from Kubernetes v1.38, and the control planes have v1.37"},
		{Snapshot{Storage: "", Kubernetes: "v1.35.0"}, false, "--accept-older"},
		{Snapshot{Storage: "", Kubernetes: "v1.35.0"}, true, ""},
	} {
		if err := mixed.Check(test.snapshot, test.acceptOlder); test.want == "" {
			require.NoError(t, err, test)
		} else {
			require.ErrorContains(t, err, test.want)
		}
		require.NoError(t, Nodes{"unknown": {}}.Check(test.snapshot, false))
	}
}

func TestCanRecover(t *testing.T) {
	nodes := Nodes{"new": {Etcd: "v3.7"}, "installed": {Etcd: "v3.6", MayUpgrade: true}, "old": {Etcd: "v3.6"}}
	for _, next := range []string{"old", "installed", "new"} {
		for name := range nodes {
			require.Equal(t, name == next, nodes.CanRecover(name), name)
		}
		delete(nodes, next)
	}
}

func TestNode(t *testing.T) {
	with := func(etcd string) config.Provider {
		c, err := configloader.NewFromBytes([]byte("version: v1alpha1\nmachine: {}\ncluster: {apiServer: {image: 'a:v1.36.2'}, etcd: {image: '" + etcd + "'}}"))
		require.NoError(t, err)
		return c
	}
	o := talos.Observation{TalosVersion: "v1.14.1", Active: with("")}
	want := Node{Etcd: "v3.7", Kubernetes: "v1.36", Talos: o.TalosVersion, APIServer: "v1.36.2"}
	require.Equal(t, want, Configured(o))
	o.Persistent = with("etcd:3.6.4-0@sha256:00")
	want.Etcd, want.MayUpgrade = "v3.6", true
	require.Equal(t, want, Configured(o))

	first := &render.Rendered{Config: with(""), Installer: render.Installer{Version: "v1.14.1"}}
	for preinstalled, want := range map[fact.Fact]string{fact.Yes: "v3.6", fact.No: "v3.7", fact.Unknown: "v3.6"} {
		require.Equal(t, want, Installed(talos.Observation{TalosVersion: "v1.13.6", Preinstalled: preinstalled}, first).Etcd)
	}
}
