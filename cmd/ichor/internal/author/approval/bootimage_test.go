package approval

import (
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
)

func TestBootImageProblem(t *testing.T) {
	fleet := &schema.Fleet{Tree: fstest.MapFS{
		"probe.yaml": {Data: []byte("apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables: {A: b}\n")},
		"closed.age": {Data: []byte("age-encryption.org/v1\n")},
	}}
	for _, c := range []struct{ contract, kubernetes, patch, booted, want string }{
		{"v1.14", "v1.36.2", "", "v1.14.0", ""},
		{"v1.14", "v1.36.2", "", "v1.13.6", "w-1 booted Talos v1.13.6, and its config has documents that need v1.14; boot it from a Talos v1.14.1 image"},
		{"v1.14", "v1.36.2", "closed.age", "v1.13.6", "w-1 booted Talos v1.13.6, and its config has documents that need v1.14; boot it from a Talos v1.14.1 image"},
		{"v1.13", "v1.36.2", "", "v1.13.6", ""},
		{"v1.13", "v1.37.0", "", "v1.13.6", "w-1 booted Talos v1.13.6, which does not support Kubernetes v1.37.0; boot it from a Talos v1.14.1 image"},
		{"v1.12", "v1.35.0", "", "v1.12.11", ""},
		{"v1.10", "v1.35.0", "", "v1.10.9", ""},
		{"v1.12", "v1.35.0", "probe.yaml", "v1.12.11", "w-1 booted Talos v1.12.11, and its config has documents that need v1.13; boot it from a Talos v1.14.1 image"},
	} {
		cluster := &schema.TalosCluster{Metadata: schema.ObjectMeta{Name: "prod"}, Spec: schema.ClusterSpec{
			Endpoint: "https://10.0.0.10:6443", TalosVersion: "v1.14.1", KubernetesVersion: c.kubernetes, Contract: c.contract,
		}}
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "w-1"}, Spec: schema.MachineSpec{Role: schema.RoleWorker, Endpoint: "10.0.0.21"}}
		if c.patch != "" {
			m.Spec.Patches = []schema.Patch{{File: c.patch}}
		}
		require.Equal(t, c.want, BootImageProblem(fleet, cluster, m, c.booted), "%+v", c)
	}
}
