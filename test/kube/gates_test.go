package kubetest

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/problem/display"
	"ichor.maesh.dev/statefile/clusterstate"
	"ichor.maesh.dev/test/kube/harness"
)

// applyObject applies YAML at an API path. It retries until a new kind is served.
func (w *world) applyObject(t *testing.T, at, format string, args ...any) {
	t.Helper()
	harness.Eventually(t, "applying "+at, func() error {
		return w.api.CoreV1().RESTClient().Patch(types.ApplyPatchType).AbsPath(at).Param("fieldManager", "test").Param("force", "true").
			Body(fmt.Appendf(nil, format, args...)).Do(t.Context()).Error()
	})
}

// customResource defines a kind with a status subresource and creates one object. It returns a
// function that sets the status.
func (w *world) customResource(t *testing.T, group, version, kind, name, spec string) func(status string) {
	t.Helper()
	resource := strings.ToLower(kind) + "s"
	w.applyObject(t, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/"+resource+"."+group, `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]s.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {plural: %[1]s, kind: %[3]s}
  versions:
  - {name: %[4]s, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`, resource, group, kind, version)
	at := path.Join("/apis", group, version, "namespaces/default", resource, name)
	head := fmt.Sprintf("apiVersion: %s/%s\nkind: %s\nmetadata: {name: %s}\n", group, version, kind, name)
	w.applyObject(t, at, "%sspec: {%s}", head, spec)
	return func(status string) { w.applyObject(t, at+"/status", "%sstatus: {%s}", head, status) }
}

type longhornNode struct {
	Metadata metav1.ObjectMeta
	Spec     struct {
		AllowScheduling, EvictionRequested bool
		Disks                              map[string]any
	}
}

func (w *world) longhornNode(t *testing.T) (node longhornNode) {
	t.Helper()
	body, err := w.api.CoreV1().RESTClient().Get().AbsPath("/apis/longhorn.io/v1beta2/namespaces/default/nodes/w-1").DoRaw(t.Context())
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(body, &node))
	return node
}

// TestGates takes a signed reboot through a declared gate, Longhorn and Ceph.
func TestGates(t *testing.T) {
	t.Parallel()
	const endpoint = "127.0.75.219"
	w, farm := startFarm(t, "127.0.75.210", endpoint, 1, 1)
	setDatabase := w.customResource(t, "example.com", "v1", "Database", "pg", "instances: 2")
	setVolume := w.customResource(t, "longhorn.io", "v1beta2", "Volume", "data", "")
	setNode := w.customResource(t, "longhorn.io", "v1beta2", "Node", "w-1", "allowScheduling: true, evictionRequested: false, disks: {main: {path: /var/mnt}}")
	setCeph := w.customResource(t, "ceph.rook.io", "v1", "CephCluster", "main", "")
	setVolume("state: attached, robustness: degraded")
	setNode("diskStatus: {main: {scheduledReplica: {data-r-1: 1073741824}}}")
	setCeph("ceph: {health: HEALTH_OK, lastChecked: '2026-01-01T00:00:00Z'}")

	a := startAgent(t, w, farm, endpoint, 1, `  rollout:
    gates: [{name: db, resource: {apiVersion: example.com/v1, kind: Database}, expr: self.status.ready + 1 > self.spec.instances, for: 1s}]
    storage: {longhorn: {namespace: default, evict: always}, rookCeph: {namespace: default}}
`)
	harness.Eventually(t, "the cluster is Ready", func() error {
		if report := a.agent.Report(); len(report.Clusters) == 0 || !report.Clusters[0].Ready.Status {
			return errors.New(findingsOf(report))
		}
		return nil
	})
	worker, before := farm.Node("w-1"), w.longhornNode(t)
	waitsFor := func(text string) {
		t.Helper()
		a.until("reboot", text, func(op *clusterstate.OperationState) bool { return strings.Contains(display.Text(op.Message), text) })
		require.Empty(t, worker.Accepted("Reboot"))
	}
	awaitEviction := func(requested bool) {
		t.Helper()
		harness.Eventually(t, "Longhorn's Node is patched", func() error {
			if spec := w.longhornNode(t).Spec; spec.EvictionRequested != requested || spec.AllowScheduling == requested {
				return fmt.Errorf("%+v", spec)
			}
			return nil
		})
	}
	a.signs("reboot", "  kind: node\n  node:\n    machineRef:\n      name: w-1\n      uuid: "+worker.UUID()+"\n    action: reboot\n    skipDrain: true\n")
	waitsFor("fails on Database default/pg: no such key: status")
	setDatabase("ready: 1")
	waitsFor("false for Database default/pg")
	setDatabase("ready: 2")
	waitsFor("data (degraded)")
	setVolume("state: attached, robustness: healthy")
	waitsFor("Rook has not checked")
	setCeph("ceph: {health: HEALTH_OK, lastChecked: '2026-01-01T00:01:00Z'}")
	waitsFor("must stay open for 30s")
	a.clock.ahead.Add(int64(30 * time.Second))
	waitsFor("w-1 still holds data-r-1")
	awaitEviction(true)
	setNode("diskStatus: {main: {storageScheduled: 0}}")
	a.until("reboot", "it completes", inPhase(clusterstate.OperationCompleted))
	awaitEviction(false)
	require.Len(t, worker.Accepted("Reboot"), 1)
	late := kube.SpecPatch{
		Object:          kube.Query{APIVersion: "longhorn.io/v1beta2", Kind: "Node", Namespace: "default", Name: "w-1"},
		ResourceVersion: before.Metadata.ResourceVersion,
		Spec:            map[string]any{"evictionRequested": true},
	}
	require.ErrorIs(t, w.client(t).PatchSpec(t.Context(), late), kube.ErrChanged, "a late patch has no effect")
	require.Equal(t, before.Spec, w.longhornNode(t).Spec)
}
