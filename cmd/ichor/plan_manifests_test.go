//go:build !unit

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"ichor.maesh.dev/internal/secret/sealed"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/reconcile"
	"ichor.maesh.dev/talos/machineconfig/installation/imagename"
)

func TestLong_Plan_ManifestSyncUndoesTheEditThatItNames(t *testing.T) {
	b := newPlanBench(t, 1, 0, "--kubernetes-version", "v1.35.2")
	require.NoError(t, os.Mkdir(b.state, 0o700))
	b.agent(b.ready)
	const suspended = "apiVersion: ichor.maesh.dev/v1alpha1\nkind: TalosEtcdBackup\nmetadata: {name: none}\n" +
		"spec: {clusterRef: {name: prod}, suspend: true, destination: {directory: prod}}\n"
	require.NoError(t, os.WriteFile(filepath.Join(b.fleet, "clusters/prod/backup.yaml"), []byte(suspended), 0o600))
	b.git("add", "-A")
	b.git("commit", "-qm", "upgrade without a snapshot")

	identities, err := sealed.LoadIdentities(b.keys)
	require.NoError(t, err)
	bundle, err := bundleFromCheckout(b.fleet, "prod", identities)
	require.NoError(t, err)
	api, err := reconcile.OpenKubernetes(time.Now)(bundle, []string{"127.0.62.1"})
	require.NoError(t, err)
	daemonSets := kubernetes.NewForConfigOrDie(api.(*kube.Client).RESTConfig()).AppsV1().DaemonSets("kube-system")
	_, err = daemonSets.Patch(t.Context(), "kube-proxy", types.ApplyPatchType,
		[]byte(`{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: kube-proxy}, spec: {template: {spec: {containers: [{name: kube-proxy, image: edited}]}}}}`),
		metav1.PatchOptions{FieldManager: "kubectl", Force: new(true)})
	require.NoError(t, err)

	file := filepath.Join(b.fleet, "clusters/prod/cluster.yaml")
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, bytes.ReplaceAll(text, []byte("v1.35.2"), []byte("v1.36.2")), 0o600))
	require.Regexp(t, `undoes a manual edit: DaemonSet/kube-system/kube-proxy \(.*image\)`, b.live("--base", "main").Clusters[0].Notes)

	b.git("commit", "-qam", "upgrade")
	b.agent(func() bool {
		_, status, _ := b.run("status", "--state", "file://"+b.state)
		require.NotRegexp(t, "UpgradeCheckFailed|ManifestSyncFailed", status)
		return slices.Contains(b.begun(), "set-image cp-1") && b.ready()
	})
	proxy, err := daemonSets.Get(t.Context(), "kube-proxy", metav1.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, "v1.36.2", imagename.ReleaseOf(proxy.Spec.Template.Spec.Containers[0].Image))
}
