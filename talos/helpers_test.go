package talos

import (
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/talos/render"
	"ichor.maesh.dev/talos/secretbundle"
)

// testBundle is read from a file, so that the golden configs stay as they are.
var testBundle = sync.OnceValue(func() *secretbundle.Bundle {
	text, err := os.ReadFile("testdata/bundle.yaml")
	if err != nil {
		panic(err)
	}
	bundle, err := secretbundle.Load(text)
	if err != nil {
		panic(err)
	}
	return bundle
})

// requireNoSecret fails when a secret of the test's bundle is in the text.
func requireNoSecret(t *testing.T, text string) {
	t.Helper()
	for _, secret := range testBundle().Scalars() {
		if strings.Contains(text, secret) {
			t.Fatal("the text holds a secret of the bundle")
		}
	}
}

func testCluster() *schema.TalosCluster {
	return &schema.TalosCluster{
		Metadata: schema.ObjectMeta{Name: "prod"},
		Spec: schema.ClusterSpec{
			Endpoint: "https://10.0.0.10:6443", TalosVersion: "v1.13.6", KubernetesVersion: "v1.36.2", Contract: "v1.13",
			ControlPlane: schema.ControlPlaneSpec{Count: 3},
			Install:      schema.InstallSpec{Image: "factory.talos.dev/installer/abc", Disk: "/dev/sda"},
		},
		Source: schema.Source{Position: schema.Position{File: "clusters/prod/cluster.yaml", Line: 1}, Fields: map[string]schema.Position{
			"spec.patches.all[0]": {File: "clusters/prod/cluster.yaml", Line: 20, Column: 7},
		}},
	}
}

func testMachine(name string) *schema.TalosMachine {
	return &schema.TalosMachine{
		Metadata: schema.ObjectMeta{Name: name},
		Spec: schema.MachineSpec{
			ClusterRef: schema.ClusterRef{Name: "prod"}, Role: schema.RoleControlPlane, Endpoint: "10.0.0.11",
			UUID: "4c4c4544-0039-3010-8048-b7c04f384432", Approved: true,
		},
		Source: schema.Source{Position: schema.Position{File: "clusters/prod/machines/" + name + ".yaml", Line: 1}},
	}
}

func renderMachine(t testing.TB, cluster *schema.TalosCluster, machine *schema.TalosMachine, options render.Options) *render.Rendered {
	t.Helper()
	rendered, err := render.Render(cluster, machine, testBundle(), options)
	require.NoError(t, err)
	return rendered
}
