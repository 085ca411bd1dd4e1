package live

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/runtime"

	"ichor.maesh.dev/internal/text/printable"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
)

// Systems are the storage systems that run in a cluster.
type Systems struct {
	// Longhorn is its namespace, or "" if it is absent.
	Longhorn string
	// Ceph has the sorted namespaces of the CephClusters. Rook runs one in each.
	Ceph []string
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
			found.Ceph = append(found.Ceph, printable.Text(object.GetNamespace()))
		}
	}
	slices.Sort(found.Ceph)
	found.Ceph = slices.Compact(found.Ceph)
	return found, nil
}

// None reports whether the cluster runs neither system.
func (s Systems) None() bool { return s.Longhorn == "" && len(s.Ceph) == 0 }
