package upgrade

import (
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/talos"
	"ichor.maesh.dev/talos/render"
)

func TestVersionIsConfig_NeedsProofThatTheClusterIsNew(t *testing.T) {
	cluster := &schema.TalosCluster{}
	cluster.Spec.KubernetesVersion = "v1.36.2"
	etcd := func(size int64) talos.Observation {
		return talos.Observation{Etcd: talos.EtcdObservation{DBSizeInUse: size}}
	}
	empty := etcd(20 << 10)
	hidden := empty
	hidden.APIServer.Blocked = true
	hidden.StaticPods = []talos.StaticPod{{Name: string(render.APIServer), Ready: true}}
	awaits := &clusterstate.BootstrapRecord{AwaitsKubernetes: true}

	for name, c := range map[string]struct {
		record   *clusterstate.BootstrapRecord
		observed talos.Observation
		want     bool
	}{
		"new":                           {awaits, empty, true},
		"lost state":                    {nil, empty, false},
		"adopted":                       {&clusterstate.BootstrapRecord{Adopted: true}, empty, false},
		"stored by an earlier release":  {&clusterstate.BootstrapRecord{}, empty, false},
		"etcd is not known":             {awaits, etcd(0), false},
		"etcd has objects":              {awaits, etcd(2 << 20), false},
		"a server behind a firewall":    {awaits, hidden, false},
		"the version that has answered": {&clusterstate.BootstrapRecord{FirstKubernetes: "v1.36.2"}, etcd(2 << 20), true},
		"a later version":               {&clusterstate.BootstrapRecord{FirstKubernetes: "v1.36.1"}, etcd(2 << 20), false},
	} {
		got := VersionIsConfig(cluster, &clusterstate.State{Bootstrap: c.record}, map[string]talos.Observation{"cp-1": c.observed})
		require.Equal(t, c.want, got, name)
	}
}
