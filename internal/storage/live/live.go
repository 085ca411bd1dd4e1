// Package live reads what package storage needs from a running cluster.
package live

import (
	"context"
	"errors"
	"path"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/internal/storage"
	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/talos"
)

// API is the part of a Kubernetes client that is needed. *kube.Client implements it.
type API interface {
	Nodes(ctx context.Context) ([]kube.Node, error)
	Objects(ctx context.Context, q kube.Query) ([]unstructured.Unstructured, error)
}

// Inventory reads where the cluster keeps its data. A failure makes the inventory unknown.
func Inventory(ctx context.Context, api API) storage.Inventory {
	inv := storage.Inventory{Source: "the cluster"}
	if err := fill(ctx, api, &inv); err != nil {
		return storage.Unread("cannot read the cluster: %s", err)
	}
	return inv
}

func fill(ctx context.Context, api API, inv *storage.Inventory) error {
	nodes, err := api.Nodes(ctx)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		inv.Nodes = append(inv.Nodes, node.Name)
	}
	for _, kind := range storage.Kinds {
		objects, err := listIfServed(ctx, api, kube.Query{APIVersion: kind.APIVersion, Kind: kind.Kind, Labels: kind.Labels})
		if err != nil {
			return err
		}
		for _, object := range objects {
			data, err := object.MarshalJSON()
			if err != nil {
				return err
			}
			if err := kind.Add(inv, data); err != nil {
				return err
			}
		}
	}
	return nil
}

// listIfServed returns no objects of a kind that the cluster does not have.
func listIfServed(ctx context.Context, api API, q kube.Query) ([]unstructured.Unstructured, error) {
	objects, err := api.Objects(ctx, q)
	if errors.Is(err, kube.ErrNotFound) {
		return nil, nil
	}
	return objects, err
}

// Wipe describes the wipe of a machine's EPHEMERAL partition. The observation may be empty.
func Wipe(machine string, o talos.Observation) storage.Wipe {
	w := storage.Wipe{Machine: machine}
	if o.Mode != talos.ModeConfigured {
		return w
	}
	w.Hostname = o.Hostname
	if o.Active == nil {
		return w
	}
	w.MountsKnown = true
	for _, volume := range o.Active.UserVolumeConfigs() {
		if volume.Type().ValueOr(block.VolumeTypePartition) != block.VolumeTypeDirectory {
			w.Mounts = append(w.Mounts, path.Join(constants.UserVolumeMountPoint, volume.Name()))
		}
	}
	for _, volume := range o.Active.ExistingVolumeConfigs() {
		w.Mounts = append(w.Mounts, path.Join(constants.UserVolumeMountPoint, volume.Name()))
	}
	for _, volume := range o.Active.ExternalVolumeConfigs() {
		w.Mounts = append(w.Mounts, path.Join(constants.UserVolumeMountPoint, volume.Name()))
	}
	if o.Active.RawV1Alpha1() == nil {
		return w
	}
	for _, disk := range o.Active.Machine().Disks() {
		for _, partition := range disk.Partitions() {
			w.Mounts = append(w.Mounts, partition.MountPoint())
		}
	}
	return w
}

// EtcdWipe describes the wipe that deletes a machine's etcd data, as in a restore or a rejoin.
func EtcdWipe(machine string, o talos.Observation) storage.Wipe {
	w := Wipe(machine, o)
	if o.Installation.EtcdHasPartition() {
		w.Extent = storage.EtcdOnly
	}
	return w
}
