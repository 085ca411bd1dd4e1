package submit

import (
	"fmt"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"ichor.maesh.dev/reconcile/engine/core"
	"ichor.maesh.dev/reconcile/runop"
	"ichor.maesh.dev/schema"
	"ichor.maesh.dev/statefile/clusterstate"
)

func TestNeedsNewest(t *testing.T) {
	declare := func(version, file string) declaration {
		cluster := &schema.TalosCluster{}
		cluster.Source.File = "cluster.yaml"
		cluster.Spec.Secrets.File = "secrets.age"
		cluster.Spec.TalosVersion = version
		fleet := &schema.Fleet{Tree: fstest.MapFS{file: {Data: []byte("content")}}}
		return declaration{fleet, &runop.Target{Cluster: core.Cluster{Object: cluster}, Machine: &schema.TalosMachine{}}}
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
		{runop.Request{Kind: schema.OperationNode, Action: schema.ActionShutdown}, nil},
		{runop.Request{Kind: schema.OperationCARotation}, []string{"new CA"}},
		{runop.Request{Kind: schema.OperationAdoptCluster}, []string{"patch", "revert", "new CA"}},
	} {
		for name, newest := range later {
			require.Equal(t, slices.Contains(test.needs, name), needsNewest(test.request, rollout{state: &clusterstate.State{}}, applied, newest), "%s %s after a %s", test.request.Kind, test.request.Action, name)
		}
	}
}

func TestNeedsNewest_RebootAndUpgrade(t *testing.T) {
	declare := func(metadata, spec string) declaration {
		text := fmt.Sprintf(`apiVersion: ichor.maesh.dev/v1alpha1
kind: TalosCluster
metadata: {name: prod, %s}
spec: {id: 1f3a9c0d2b4e6f78, endpoint: "https://10.0.0.10:6443", talosVersion: v1.13.6, kubernetesVersion: v1.36.2, contract: v1.13,
  controlPlane: {count: 1}, secrets: {file: secrets.age}, %s}
`, metadata, spec)
		fleet, problems := schema.Load(fstest.MapFS{"cluster.yaml": {Data: []byte(text)}}, []string{"."})
		require.Len(t, fleet.Clusters, 1, problems)
		return declaration{fleet, &runop.Target{Cluster: core.Cluster{Object: fleet.Clusters[0]}, Machine: &schema.TalosMachine{}}}
	}
	state := &clusterstate.State{Machines: map[string]*clusterstate.MachineState{
		"in-sync": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Status: true})},
		"waiting": {Ready: clusterstate.NewReadiness(clusterstate.Condition{Reason: "RebootRequired"})},
	}}
	applied := declare("", "patches: {all: [{inline: {machine: {env: {A: b}}}}]}")
	needs := func(machine string, newest declaration) bool {
		return needsNewest(runop.Request{Kind: schema.OperationNode, Action: schema.ActionReboot, Target: machine}, rollout{state: state}, applied, newest)
	}
	upgrade := runop.Request{Kind: schema.OperationNode, Action: schema.ActionUpgrade, Target: "in-sync"}
	require.False(t, needsNewest(upgrade, rollout{state: state}, applied, applied))
	require.True(t, needsNewest(upgrade, rollout{state: state}, applied, declare("", "")))
	require.False(t, needs("in-sync", declare("", "")))
	require.False(t, needs("waiting", applied))
	require.True(t, needs("waiting", declare("", "")), "it would boot a config that is reverted")
	require.True(t, needs("in-sync", declare("annotations: {ichor.maesh.dev/paused: x}", "")))
	require.True(t, needs("in-sync", declare("", "mode: observe")))
}

func TestNeedsNewest_RemovalAfterAllowDelete(t *testing.T) {
	declare := func(annotations map[string]string) declaration {
		m := &schema.TalosMachine{Metadata: schema.ObjectMeta{Name: "cp-2", Annotations: annotations}}
		return declaration{&schema.Fleet{}, &runop.Target{Cluster: core.Cluster{Object: &schema.TalosCluster{}}, Machine: m}}
	}
	plain, annotated := declare(nil), declare(map[string]string{schema.AnnotationAllowDelete: "cp-2"})
	remove := runop.Request{Kind: schema.OperationNode, Action: schema.ActionRemove, Target: "cp-2"}
	progress := rollout{state: &clusterstate.State{}}
	require.True(t, needsNewest(remove, progress, plain, annotated))
	require.True(t, needsNewest(remove, progress, annotated, plain))
	require.False(t, needsNewest(remove, progress, annotated, annotated))
}
