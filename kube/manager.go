package kube

import (
	"context"
	"encoding/json"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"ichor.maesh.dev/kube/workload"
)

const managerLeaseName = "kube-controller-manager"

// ControllerManagerRenewed returns when kube-controller-manager last renewed its leader lease, by
// the clock of its node. It returns the zero time if there is no lease.
func (c *Client) ControllerManagerRenewed(ctx context.Context) (time.Time, error) {
	lease, err := c.managerLease(ctx)
	if lease == nil {
		return time.Time{}, err
	}
	return lease.Renewed, nil
}

// viewManagerLease returns a failure as part of the lease, so that the workloads can still be compared.
func (c *Client) viewManagerLease(ctx context.Context) *workload.Lease {
	lease, err := c.managerLease(ctx)
	if err != nil {
		return &workload.Lease{Problem: err.Error()}
	}
	return lease
}

// managerLease returns nil if there is none.
func (c *Client) managerLease(ctx context.Context) (*workload.Lease, error) {
	ctx, cancel := c.call(ctx)
	defer cancel()
	lease, err := c.api.CoordinationV1().Leases(metav1.NamespaceSystem).Get(ctx, managerLeaseName, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err), err == nil && lease.Spec.RenewTime == nil:
		return nil, nil
	case err != nil:
		return nil, failure("reading the lease of kube-controller-manager", err)
	}
	spec := lease.Spec
	return &workload.Lease{Holder: clean(ptr.Deref(spec.HolderIdentity, "")), Acquired: ptr.Deref(spec.AcquireTime, *spec.RenewTime).Time, Renewed: spec.RenewTime.Time}, nil
}

// ReleaseManagerLease makes the controller manager's lease expire. It does nothing unless holder
// still has it.
//
// It writes a placeholder as the holder. The leader then cannot renew, and exits at its renew
// deadline, while the candidates wait for the longer lease duration. They would take a lease without
// a holder at once, and work beside the old leader.
func (c *Client) ReleaseManagerLease(ctx context.Context, holder string) error {
	const path = "/spec/holderIdentity"
	patch, err := json.Marshal([]map[string]string{{"op": "test", "path": path, "value": holder}, {"op": "replace", "path": path, "value": workload.ExpiringHolder}})
	if err != nil {
		return err
	}
	ctx, cancel := c.call(ctx)
	defer cancel()
	_, err = c.api.CoordinationV1().Leases(metav1.NamespaceSystem).Patch(ctx, managerLeaseName, types.JSONPatchType, patch, metav1.PatchOptions{})
	if apierrors.IsInvalid(err) {
		return nil // The test failed.
	}
	return failure("releasing the lease of kube-controller-manager", err)
}
