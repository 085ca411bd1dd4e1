package healthgate

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
	"ichor.maesh.dev/kube/storage/live"
	"ichor.maesh.dev/schema"
)

// objectsAPI serves objects from YAML, by kind.
type objectsAPI map[string][]string

func (p objectsAPI) PatchSpec(context.Context, kube.SpecPatch) error { return nil }
func (p objectsAPI) Nodes(context.Context) ([]kube.Node, error) {
	return []kube.Node{{Name: "cp-2"}, {Name: "cp-3"}}, nil
}
func (p objectsAPI) Objects(_ context.Context, q kube.Query) (list []unstructured.Unstructured, err error) {
	for _, text := range p[q.Kind] {
		var o unstructured.Unstructured
		if err := yaml.Unmarshal([]byte(text), &o.Object); err != nil {
			return nil, err
		}
		o.SetAPIVersion(q.APIVersion)
		o.SetKind(q.Kind)
		list = append(list, o)
	}
	return list, nil
}

// Longhorn fails a detached volume's replica only at the next attach, so one on a wiped disk looks healthy.
func TestLonghorn_ReplicaOnAWipedDiskDoesNotCount(t *testing.T) {
	const (
		node    = "{metadata: {name: %s}, spec: {disks: {main: {path: /var/lib/longhorn}}}, status: {diskStatus: {main: {diskUUID: %s, conditions: [%s]}}}}"
		replica = "{metadata: {name: r-%s}, spec: {volumeName: data, nodeID: %[1]s, diskID: %[1]s, diskPath: /var/lib/longhorn, healthyAt: earlier}}"
		ready   = "{type: Ready, status: 'True'}"
	)
	for name, test := range map[string]struct {
		other string
		last  bool
	}{
		"intact":      {fmt.Sprintf(node, "cp-3", "cp-3", ready), false},
		"wiped":       {fmt.Sprintf(node, "cp-3", "cp-3", "{type: Ready, status: 'False', reason: DiskFilesystemChanged}"), true},
		"added again": {fmt.Sprintf(node, "cp-3", "new", ready), true},
	} {
		api := objectsAPI{
			"Node":    {fmt.Sprintf(node, "cp-2", "cp-2", ready), test.other},
			"Replica": {fmt.Sprintf(replica, "cp-2"), fmt.Sprintf(replica, "cp-3")},
			"Volume":  {"{metadata: {name: data}, status: {state: detached, robustness: unknown}}"},
		}
		view := Observe(t.Context(), api, Request{Spec: schema.RolloutSpec{Storage: &schema.StorageSpec{Longhorn: &schema.LonghornSpec{}}}})
		wipe := storage.Wipe{Machine: "cp-2", Hostname: "cp-2"}
		require.Equal(t, test.last, !view.Endangered("cp-2", wipe).Open, name)
		require.Equal(t, test.last, len(storage.Destroyed(live.Inventory(t.Context(), api), []storage.Wipe{wipe}).Final) > 0, name)
	}
}
