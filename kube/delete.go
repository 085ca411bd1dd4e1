package kube

import (
	"context"
	"errors"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"ichor.maesh.dev/internal/helper/xslices"
)

// DeleteNode deletes the Node with the given name and UID and confirms that it is gone. A missing
// Node counts as success. If the Node has a different UID, as when a running kubelet registers
// again, DeleteNode keeps it and returns [ErrChanged].
func (c *Client) DeleteNode(ctx context.Context, name, uid string) error {
	doing := "deleting Node " + clean(name)
	if uid == "" {
		return errors.New(doing + ": its UID is unknown")
	}
	last := errors.New("it still exists after deletion")
	for range maxTries {
		object, err := c.node(ctx, name)
		switch {
		case apierrors.IsNotFound(err):
			return nil
		case err != nil:
			return failure(doing, err)
		case string(object.UID) != uid:
			return failure(doing, replaced(object, uid))
		case object.DeletionTimestamp != nil:
			return failure(doing, waitsFor(object.Finalizers))
		}
		err = c.deleteNode(ctx, name, uid)
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) && !uncertain(err) || ctx.Err() != nil {
			return failure(doing, err)
		}
		if err != nil {
			last = err
		}
	}
	return failure(doing, last)
}

// waitsFor says that an object was deleted and stays until others have done their part.
func waitsFor(finalizers []string) error {
	names := xslices.Map(finalizers, clean)
	return fmt.Errorf("deletion is waiting for finalizers (%s)", strings.Join(names, ", "))
}

func (c *Client) deleteNode(ctx context.Context, name, uid string) error {
	ctx, cancel := c.call(ctx)
	defer cancel()
	precondition := types.UID(uid)
	return c.api.CoreV1().Nodes().Delete(ctx, name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &precondition}})
}
