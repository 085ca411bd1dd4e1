package importer

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBuild_AcceptsWhatAClusterRunsWith(t *testing.T) {
	const kind = "apiVersion: v1alpha1\nkind: "
	for name, test := range map[string]struct{ contract, patch string }{
		"soft taint v1.14":   {"v1.14", kind + "KubeNodeConfig\ntaints: {node-role.kubernetes.io/control-plane: PreferNoSchedule}"},
		"soft taint v1.12":   {"v1.12", "machine: {nodeTaints: {node-role.kubernetes.io/control-plane: ':PreferNoSchedule'}}"},
		"taint and allow":    {"v1.12", "machine: {nodeTaints: {node-role.kubernetes.io/control-plane: ':NoSchedule'}}\ncluster: {allowSchedulingOnControlPlanes: true}"},
		"custom CNI":         {"v1.12", "cluster: {network: {cni: {name: custom, urls: ['https://a.example/a']}}}"},
		"wipe":               {"v1.12", "machine: {install: {wipe: true}}"},
		"another API server": {"v1.12", "cluster: {apiServer: {image: 'registry.k8s.io/kube-apiserver:v1.35.3'}}"},
	} {
		t.Run(name, func(t *testing.T) {
			c, source := newCluster(t, test.contract, "v1.14.1")
			c.patch(t, test.patch, cp)
			require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
			_, err := Build(t.Context(), source, Options{Now: time.Now()})
			require.NoError(t, err)
		})
	}
	t.Run("etcd-join", func(t *testing.T) {
		c, source := newCluster(t, "v1.12", "v1.14.1")
		for _, address := range []string{cp, w1, w2} {
			c[address].Active = c[cp].Active
		}
		for n, address := range []string{cp, w1, w2} {
			c.patch(t, "cluster: {discovery: {enabled: false}, etcd: {advertisedSubnets: [10.200.0.0/24]}}\n---\n"+
				kind+"LinkConfig\nname: eth0\naddresses: [{address: "+address+"/24}]\nroutes: [{gateway: 10.0.0.254}]\n---\n"+
				kind+"LinkConfig\nname: eth1\naddresses: [{address: 10.200.0."+string(rune('1'+n))+"/24}]\n", address)
		}
		require.NoError(t, source.discover(t.Context(), c, cp, nil, false))
		_, err := Build(t.Context(), source, Options{Now: time.Now()})
		require.NoError(t, err)
	})
}
