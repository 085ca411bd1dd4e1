// Package live reads what package storage needs from a running cluster.
package live

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"ichor.maesh.dev/kube"
	"ichor.maesh.dev/kube/storage"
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
