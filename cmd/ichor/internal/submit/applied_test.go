package submit

import (
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
)

func TestNeedsNewest(t *testing.T) {
	declare := func(version, file string) declaration {
		cluster := &schema.TalosCluster{}
		cluster.Source.File = "cluster.yaml"
		cluster.Spec.Secrets.File = "secrets.age"
		cluster.Spec.TalosVersion = version
		fleet := &schema.Fleet{Tree: fstest.MapFS{file: {Data: []byte("content")}}}
		return declaration{fleet, &runop.Target{Cluster: reconcile.Cluster{Object: cluster}, Machine: &schema.TalosMachine{}}}
	}
	applied := declare("v1.13.7", "README.md")
	later := map[string]declaration{
		"patch":  declare("v1.13.7", "patch.yaml"),
		"revert": declare("v1.13.6", "README.md"),
		"new CA": declare("v1.13.7", "secrets.next.age"),
	}
	for _, test := range []struct {
		request runop.Request
		needs   []string
	}{
		{runop.Request{Kind: schema.OperationEtcdBackup}, nil},
		{runop.Request{Kind: schema.OperationEtcdRestore}, nil},
		{runop.Request{Kind: schema.OperationNode, Action: schema.ActionReboot}, nil},
		{runop.Request{Kind: schema.OperationNode, Action: schema.ActionUpgrade}, []string{"revert"}},
		{runop.Request{Kind: schema.OperationCARotation}, []string{"new CA"}},
		{runop.Request{Kind: schema.OperationAdoptCluster}, []string{"patch", "revert", "new CA"}},
	} {
		for name, newest := range later {
			require.Equal(t, slices.Contains(test.needs, name), needsNewest(test.request, applied, newest), "%s %s after a %s", test.request.Kind, test.request.Action, name)
		}
	}
}
