package live

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"

	"ichor.maesh.dev/internal/problem/diag"
	"ichor.maesh.dev/internal/problem/remedy"
	"ichor.maesh.dev/internal/rule/storage"
	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/schema"
)

// Systems are the storage systems that run in a cluster.
type Systems struct {
	// Longhorn and Ceph are the namespaces of those systems, or "" if they are absent.
	Longhorn, Ceph string
	// Changed are the disks that Longhorn does not use because their file system is not the one it knew.
	Changed []storage.Disk
}

type longhornNode struct {
	Spec struct {
		Disks map[string]struct {
			Path string `json:"path"`
		} `json:"disks"`
	} `json:"spec"`
	Status struct {
		Disks map[string]storage.DiskStatus `json:"diskStatus"`
	} `json:"status"`
}

type cephCluster struct {
	Spec struct {
		External struct {
			Enable bool `json:"enable"`
		} `json:"external"`
	} `json:"spec"`
}

// FindSystems looks for Longhorn and Rook-Ceph in all namespaces. Their definitions alone do not
// count, because they outlive an uninstall.
func FindSystems(ctx context.Context, api API) (*Systems, error) {
	found := &Systems{}
	nodes, err := listIfServed(ctx, api, kube.Query{APIVersion: storage.LonghornAPI, Kind: "Node"})
	if err != nil {
		return nil, err
	}
	for _, object := range nodes {
		var node longhornNode
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &node); err != nil {
			return nil, fmt.Errorf("cannot decode a Longhorn Node: %w", err)
		}
		found.Longhorn = cmp.Or(found.Longhorn, printable.Text(object.GetNamespace()))
		for name, disk := range node.Spec.Disks {
			if node.Status.Disks[name].Changed() {
				at := storage.Location{Node: printable.Text(object.GetName()), Path: printable.Text(disk.Path)}
				found.Changed = append(found.Changed, storage.Disk{Location: at, Name: printable.Text(name)})
			}
		}
	}
	slices.SortFunc(found.Changed, func(a, b storage.Disk) int { return strings.Compare(a.Name, b.Name) })
	clusters, err := listIfServed(ctx, api, kube.Query{APIVersion: storage.RookAPI, Kind: "CephCluster"})
	if err != nil {
		return nil, err
	}
	for _, object := range clusters {
		var cluster cephCluster
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &cluster); err != nil {
			return nil, fmt.Errorf("cannot decode a CephCluster: %w", err)
		}
		if !cluster.Spec.External.Enable { // No reboot in this cluster affects an external Ceph.
			found.Ceph = cmp.Or(found.Ceph, printable.Text(object.GetNamespace()))
		}
	}
	return found, nil
}

// Gates returns the gates for the systems, or nil if there are none.
func (s Systems) Gates() *schema.StorageSpec {
	if s.Longhorn == "" && s.Ceph == "" {
		return nil
	}
	gates := &schema.StorageSpec{}
	if s.Longhorn != "" {
		gates.Longhorn = &schema.LonghornSpec{}
		if s.Longhorn != gates.Longhorn.NamespaceOrDefault() {
			gates.Longhorn.Namespace = s.Longhorn
		}
	}
	if s.Ceph != "" {
		gates.RookCeph = &schema.RookCephSpec{}
		if s.Ceph != gates.RookCeph.NamespaceOrDefault() {
			gates.RookCeph.Namespace = s.Ceph
		}
	}
	return gates
}

// Ungated returns the notice about the systems for which a cluster declares no gate, or diag.None.
func (s Systems) Ungated(cluster *schema.TalosCluster) diag.Message {
	found := s.Gates()
	if _, accepted := cluster.Metadata.Annotations[schema.AnnotationUngatedStorage]; accepted || found == nil {
		return diag.None
	}
	declared := cmp.Or(cluster.Spec.Rollout.Storage, &schema.StorageSpec{})
	var names, edits []string
	if found.Longhorn != nil && declared.Longhorn == nil {
		names = append(names, "Longhorn")
		edits = append(edits, setting("longhorn", found.Longhorn.Namespace))
	}
	if found.RookCeph != nil && declared.RookCeph == nil {
		names = append(names, "Ceph")
		edits = append(edits, setting("rookCeph", found.RookCeph.Namespace))
	}
	if len(names) == 0 {
		return diag.None
	}
	return diag.Newf("the cluster runs %s without a gate, so a machine can reboot while the data of the last one is still being rebuilt",
		strings.Join(names, " and ")).With(
		remedy.Edit("set %s in the TalosCluster", strings.Join(edits, " and ")),
		remedy.Edit("set the cluster annotation %s to your reason", schema.AnnotationUngatedStorage).When("to do without a gate"),
	)
}

func setting(field, namespace string) string {
	if namespace == "" {
		return "spec.rollout.storage." + field + ": {}"
	}
	return fmt.Sprintf("spec.rollout.storage.%s: {namespace: %s}", field, namespace)
}
